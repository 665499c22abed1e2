/**
 * Three nodes with TLS, behind proxies that delay all their traffic: the sections "Sick hosts" and "Round trips".
 * Proxies need neither root nor a kernel with `netem`.
 */
import { type ChildProcess, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import { freePeers, until } from '../../test/support/node-process.js';
import { Rig, type Sample } from './rig.js';
import { CLIENT, etcd, ETCD, ETCD_CLIENT, type System } from './systems.js';

export const NEAR_MS = 2;
export const FAR_MS = 50;
/** A longer wait counts as this long. */
export const MAX_WAIT_MS = 15_000;
export const NEW_LEADER = 'a new leader';

const ONE_CALLER = { connections: 1, callers: 1 };
const FAULT_AFTER_MS = 200;
/** A call that starts within this time is awaited. */
const WATCH_MS = 4_000;
const secret = randomBytes(32).toString('base64url');

interface Host {
  readonly process: ChildProcess;
  /** For clients, through a proxy. */
  readonly address: string;
  isLeader(): Promise<boolean>;
}

/** The caller of each step, and its addresses. Host 0 is the leader. */
export const TRIP_STEPS = {
  'connect and command, at the leader': { caller: 'connect', hosts: [0] },
  'connect and command, at a follower': { caller: 'connect', hosts: [1] },
  'connect and command, all addresses': { caller: 'connect', hosts: [1, 2, 0] },
  'command, at the leader': { caller: 'command', hosts: [0] },
  'linearizable query, at the leader': { caller: 'linearizable query', hosts: [0] },
};

export async function measureTrips(system: System): Promise<Record<string, Sample>> {
  using links = new Links();
  await using rig = new Rig();
  const all = await startHosts(system, rig, links);
  const figures: Record<string, Sample> = {};
  for (const [step, { caller, hosts }] of Object.entries(TRIP_STEPS)) {
    const run = startCaller(
      system,
      rig,
      caller,
      hosts.map((at) => all[at]!),
    );
    await run({ ...ONE_CALLER, durationMs: 500 });
    for (const roundTripMs of [FAR_MS, NEAR_MS]) {
      links.roundTripMs = roundTripMs;
      figures[`${step} ${roundTripMs}`] = await run({ ...ONE_CALLER, durationMs: 300 + 30 * roundTripMs });
    }
  }
  if (!(await all[0]!.isLeader())) throw new Error('the leader has changed during the round');
  return figures;
}

export function listCallers(system: System): readonly string[] {
  return ['command', 'linearizable query', 'subscriber', ...(system === etcd ? [] : ['live query'])];
}

export function findStraceObstacle(): string | undefined {
  const { status } = spawnSync('sh', ['-c', 'sleep 2 & strace -e inject=fsync:delay_enter=1s -p $!']);
  return status === 0 ? undefined : 'hanging a disk needs `strace`, and the permission to attach it';
}

export async function measureWaits(system: System): Promise<Record<string, Pick<Sample, 'maxMs'>>> {
  return { ...(await measureFault(system, 'host')), ...(await measureFault(system, 'disk')) };
}

async function measureFault(system: System, fault: 'host' | 'disk') {
  using links = new Links();
  await using rig = new Rig();
  const hosts = await startHosts(system, rig, links);
  const [leader, ...followers] = hosts;
  const callers = listCallers(system);
  const runs = callers.map((caller) =>
    system === etcd
      ? startCaller(system, rig, caller, [followers[0]!], '-retry=100ms')
      : startCaller(system, rig, caller, hosts),
  );
  const [write, ...reads] = runs;
  // Subscribers only finish while commands run.
  const warmUp = Promise.all(reads.map((run) => run({ ...ONE_CALLER, durationMs: 500 })));
  // The loop below throws its error.
  warmUp.catch(() => undefined);
  do await write!({ ...ONE_CALLER, durationMs: 500 });
  while (!(await Promise.race([warmUp, pause(0)])));
  if (!(await leader!.isLeader())) throw new Error('the leader has changed before the fault');

  const waits = runs.map(async (run) => {
    const { maxMs } = await run({ ...ONE_CALLER, durationMs: WATCH_MS + (run === write ? 1_000 : 0) });
    return maxMs;
  });
  const election = pause(FAULT_AFTER_MS).then(() => {
    if (fault === 'host') leader!.process.kill('SIGSTOP');
    else hangDisk(rig, leader!);
    return timeElection(followers);
  });
  const limit = pause(WATCH_MS + MAX_WAIT_MS, MAX_WAIT_MS, { ref: false });
  const waitsMs = await Promise.all([election, ...waits].map((wait) => Promise.race([wait, limit])));
  return Object.fromEntries(
    [NEW_LEADER, ...callers].map((name, at) => [
      `${fault} ${name}`,
      { maxMs: Math.min(waitsMs[at]!, MAX_WAIT_MS) },
    ]),
  );
}

function hangDisk(rig: Rig, host: Host): void {
  // Decoraft's log is open with `O_DSYNC`, so its writes include their flushes.
  const flushes = 'fsync,fdatasync,pwrite64,pwritev';
  rig.start([
    'strace',
    '-f',
    `-etrace=${flushes}`,
    `-einject=${flushes}:delay_enter=60s`,
    `-p${host.process.pid}`,
  ]);
}

async function timeElection(followers: readonly Host[]): Promise<number> {
  const startMs = performance.now();
  while (performance.now() - startMs < MAX_WAIT_MS && !(await findLeader(followers))) await pause(50);
  return performance.now() - startMs;
}

async function findLeader(hosts: readonly Host[]): Promise<Host | undefined> {
  const leads = await Promise.all(hosts.map((host) => host.isLeader().catch(() => false)));
  return hosts[leads.indexOf(true)];
}

function startCaller(system: System, rig: Rig, caller: string, hosts: readonly Host[], ...flags: string[]) {
  const addresses = hosts.map(({ address }) => address);
  if (system === etcd) return rig.startClient([ETCD_CLIENT, `-caller=${caller}`, ...flags, ...addresses]);
  return rig.startClient([...CLIENT, caller, ...addresses], { DECORAFT_SECRET: secret });
}

/** Returns the leader first. */
async function startHosts(system: System, rig: Rig, links: Links): Promise<readonly Host[]> {
  const hosts = await (system === etcd ? startEtcd : startDecoraft)(rig, links);
  const leader = await until('a node leads', () => findLeader(hosts));
  return [leader, ...hosts.filter((host) => host !== leader)];
}

async function startDecoraft(rig: Rig, links: Links): Promise<readonly Host[]> {
  const bound = await freePeers();
  const peers = await links.addProxies(bound);
  const hosts = Object.entries(bound).map(([id, listen]) => {
    const options = { id, peers, listen, secret, dataDir: join(rig.directory, id) };
    const child = rig.start([process.execPath, 'decoraft.mjs', 'roles', JSON.stringify(options)]);
    let role = '';
    createInterface(child.stdout).on('line', (line) => (role = line));
    return { process: child, address: peers[id]!, isLeader: async () => role === 'leader' };
  });
  for (const address of Object.values(bound)) await rig.request(`http://${address}/readyz`);
  return hosts;
}

async function startEtcd(rig: Rig, links: Links): Promise<readonly Host[]> {
  const forPeers = await freePeers();
  const forClients = await freePeers();
  const forMetrics = await freePeers();
  const peers = await links.addProxies(forPeers);
  const addresses = await links.addProxies(forClients);
  const hosts = Object.keys(peers).map((id) => ({
    process: rig.start([ETCD, '--auto-tls', '--peer-auto-tls'], {
      ETCD_NAME: id,
      ETCD_DATA_DIR: join(rig.directory, id),
      ETCD_LOG_LEVEL: 'error',
      ETCD_LISTEN_CLIENT_URLS: `https://${forClients[id]}`,
      ETCD_ADVERTISE_CLIENT_URLS: `https://${addresses[id]}`,
      ETCD_LISTEN_PEER_URLS: `https://${forPeers[id]}`,
      ETCD_INITIAL_ADVERTISE_PEER_URLS: `https://${peers[id]}`,
      ETCD_LISTEN_METRICS_URLS: `http://${forMetrics[id]}`,
      ETCD_INITIAL_CLUSTER: Object.entries(peers)
        .map((peer) => peer.join('=https://'))
        .join(),
    }),
    address: `https://${addresses[id]}`,
    isLeader: async () =>
      (await rig.request(`http://${forMetrics[id]}/metrics`)).includes('\netcd_server_is_leader 1'),
  }));
  for (const address of Object.values(forMetrics)) await rig.request(`http://${address}/health`);
  return hosts;
}

/** TCP proxies with a common delay. Their connections end with the processes. */
class Links implements Disposable {
  roundTripMs = NEAR_MS;
  readonly #servers: Server[] = [];

  /** Returns the address of a new proxy for each address. */
  async addProxies(targets: Readonly<Record<string, string>>): Promise<Record<string, string>> {
    const proxies: Record<string, string> = {};
    for (const [id, target] of Object.entries(targets)) {
      const { hostname, port } = new URL(`tcp://${target}`);
      const server = createServer({ noDelay: true }, (client) => {
        const node = connect({ host: hostname, port: Number(port), noDelay: true });
        // Stands for the handshake of TCP, which the kernel has finished without a delay.
        this.#forward(client, node, performance.now() + this.roundTripMs);
        this.#forward(node, client, 0);
      });
      this.#servers.push(server);
      await once(server.listen(0, '127.0.0.1'), 'listening');
      proxies[id] = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    }
    return proxies;
  }

  #forward(from: Socket, to: Socket, openMs: number): void {
    let previous: Promise<unknown> = Promise.resolve();
    const delay = (deliver: () => void): void => {
      const delayMs = Math.max(0, openMs - performance.now()) + this.roundTripMs / 2;
      previous = Promise.all([previous, pause(delayMs)]).then(deliver);
    };
    from.on('data', (chunk) => delay(() => to.write(chunk)));
    from.on('close', () => delay(() => to.end()));
    from.on('error', () => undefined);
  }

  [Symbol.dispose](): void {
    for (const server of this.#servers) server.close();
  }
}
