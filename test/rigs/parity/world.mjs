import { execFile, execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import * as collections from '@decoraft/collections';
import { RedisStorageAdapter } from '@node-idempotency/storage-adapter-redis';
import { connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { entities, startNode } from 'decoraft/server';
import { Redis } from 'ioredis';
import { Link } from '../blackbox/network/link.js';
import { Wire } from '../blackbox/network/wire.js';
import { rewired } from '../blackbox/processes/rewired-dialer.js';
import { freePeers } from '../../support/node-process.js';
import { Tally } from './generated/operations.js';
import { CLI, until } from './observe.mjs';

const PROGRAMS = fileURLToPath(new URL('node_modules/.programs', import.meta.url));

/** Takes Redis and etcd from `PATH`, or installs them from conda-forge. */
export function installPrograms() {
  process.env.PATH += delimiter + join(PROGRAMS, 'bin');
  const isMissing = (program) => spawnSync(program, ['--help']).error !== undefined;
  if (!['redis-server', 'etcd', 'etcdctl'].some(isMissing)) return;
  if (isMissing('micromamba')) {
    throw new Error(
      'Redis or etcd is missing: install micromamba, or `apt-get install redis-server etcd-server etcd-client`',
    );
  }
  const flags = ['--yes', '--quiet', '--prefix', PROGRAMS, '--override-channels', '--channel', 'conda-forge'];
  execFileSync('micromamba', ['create', ...flags, 'redis-server', 'etcd'], { stdio: 'inherit' });
}

/** The servers of one side of one scenario. Each starts at its first use, and listens on loopback. */
export class World {
  directory = mkdtempSync(join(tmpdir(), 'decoraft-parity-'));
  #cleanUps = [() => rmSync(this.directory, { recursive: true, force: true })];
  #started = new Map();
  #node;

  /** Runs `cleanUp` at the end of the scenario, before those that were deferred earlier. */
  defer(cleanUp) {
    this.#cleanUps.unshift(cleanUp);
  }

  async close() {
    for (const cleanUp of this.#cleanUps)
      await Promise.resolve()
        .then(cleanUp)
        .catch(() => undefined);
  }

  /** Returns a free address that stays the same for each name. */
  getAddress(name) {
    return this.#once(`address of ${name}`, async () => (await freePeers([name]))[name]);
  }

  /** Starts the Decoraft node, also again after `stopNode`. */
  async startNode() {
    const { CronJobs, Elections, Locks, Queues, RateLimits, ReplicatedMap, ResultStore } = collections;
    const classes = {
      cron: CronJobs,
      elections: Elections,
      locks: Locks,
      queues: Queues,
      limits: RateLimits,
      map: ReplicatedMap,
      results: ResultStore,
      tally: Tally,
    };
    const node = await startNode({
      id: 'a',
      peers: { a: await this.getAddress('node') },
      dataDir: join(this.directory, 'node'),
      machines: {
        ...Object.fromEntries(Object.entries(classes).map(([name, Machine]) => [name, new Machine()])),
        tallies: entities(Tally),
      },
      segmentBytes: 262_144,
      handleSignals: false,
      logger: noopLogger,
    });
    this.#node = node;
  }

  stopNode() {
    return this.#node.close();
  }

  /** Returns a new client, which stands for a process. */
  async connect(options) {
    await this.#once('node', () => this.startNode().then(() => this.defer(() => this.stopNode())));
    const defaults = { logger: { ...noopLogger } };
    const cluster = await connect([await this.getAddress('node')], { ...defaults, ...options });
    this.defer(() => cluster.close());
    return cluster;
  }

  /** Returns a client behind a proxy. After `cut()`, the node cannot tell it from a dead process. */
  async connectThroughProxy() {
    const address = await this.getAddress('node');
    const proxy = await this.#openProxy(address);
    const cluster = await this.connect({
      transport: rewired({ [address]: proxy.address }),
      sessionTimeoutMs: 5_000,
    });
    this.defer(proxy.heal);
    return { ...proxy, cluster };
  }

  /** Runs `decoraft` against the node, and returns its output. */
  async decoraft(...args) {
    return this.run(process.execPath, CLI, ...args, '--addresses', await this.getAddress('node'));
  }

  async run(program, ...args) {
    return (await promisify(execFile)(program, args, { cwd: this.directory })).stdout;
  }

  /** Returns the URL of the Redis server with this name. */
  startRedis(name = 'redis') {
    return this.#once(name, async () => {
      const { host, port } = toTarget(await this.getAddress(name));
      await this.#spawn('redis-server', ['--bind', host, '--port', port, '--save', ''], /Ready to accept/);
      return `redis://${host}:${port}`;
    });
  }

  /** Returns a new ioredis client. */
  async connectRedis(name) {
    const redis = new Redis(await this.startRedis(name), { maxRetriesPerRequest: null });
    this.defer(() => redis.disconnect());
    return redis;
  }

  async connectRedisThroughProxy(name) {
    await this.startRedis(name);
    const proxy = await this.#openProxy(await this.getAddress(name));
    const redis = new Redis(`redis://${proxy.address}`);
    this.defer(() => redis.disconnect());
    return { ...proxy, redis };
  }

  async connectIdempotencyStorage() {
    const storage = new RedisStorageAdapter({ url: await this.startRedis() });
    await storage.connect();
    this.defer(() => storage.disconnect());
    return storage;
  }

  /** Returns the URL of the etcd server. */
  startEtcd() {
    return this.#once('etcd', async () => {
      const [url, peerUrl] = [
        `http://${await this.getAddress('etcd')}`,
        `http://${await this.getAddress('peer')}`,
      ];
      const flags = {
        name: 'a',
        'listen-client-urls': url,
        'advertise-client-urls': url,
        'listen-peer-urls': peerUrl,
        'initial-advertise-peer-urls': peerUrl,
        'initial-cluster': `a=${peerUrl}`,
      };
      await this.#spawn(
        'etcd',
        Object.entries(flags).map(([name, value]) => `--${name}=${value}`),
        /ready to serve client/,
      );
      return url;
    });
  }

  #once(name, start) {
    if (!this.#started.has(name)) this.#started.set(name, start());
    return this.#started.get(name);
  }

  async #openProxy(address) {
    const [there, back] = [new Wire(), new Wire()];
    const link = await Link.open({ target: toTarget(address), there, back, random: Math.random });
    this.defer(() => link.close());
    return {
      address: link.address,
      cut: () => [there, back].forEach((wire) => wire.set({ kind: 'stall' })),
      heal: () => [there, back].forEach((wire) => wire.set({ kind: 'pass' })),
      dropReplies: () => back.set({ kind: 'stall' }),
      reset: () => link.reset(),
    };
  }

  async #spawn(program, args, readyPattern) {
    const child = spawn(program, args, { cwd: this.directory });
    const exited = once(child, 'exit');
    this.defer(() => child.kill('SIGKILL') && exited);
    let output = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
    await until(() => readyPattern.test(output) || child.exitCode !== null);
    if (child.exitCode !== null) throw new Error(`${program} has exited: ${output}`);
  }
}

function toTarget(address) {
  const [host, port] = address.split(':');
  return { host, port: Number(port) };
}
