import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { type Cluster, connect, NamedSubscription } from 'decoraft/client';
import { PAUSE_SERVICE, PauseServiceClient } from 'decoraft/features/pauses';
import { noopLogger } from 'decoraft/internal/base';
import { KEYS_NAME, machineId, ONCE, toKeyedArguments } from 'decoraft/internal/protocol';
import { openSource } from 'decoraft/internal/features/replay';
import {
  ClusterAdmin,
  createSecret,
  createToken,
  type DecoraftNode,
  type NodeOptions,
  restoreBackup,
  type RestoreOptions,
  startNode,
  takeBackup,
} from 'decoraft/server';
import { onTestFinished } from 'vitest';
import { Workspace } from '../../../packages/cli/test/command.js';
import { createCall } from '../split/group-log.js';
import { freePeers, until } from '../../support/node-process.js';
import { call as callWithDefaults, type Caller } from '../../rigs/swarm/feature.js';
import { createCode } from './code.js';
import { PersonClient } from './generated/person.client.js';

/** The suffixes with which {@link Town.store} stores a text, one for each place. */
export const PLACES = [
  'field',
  'field-index',
  'key',
  'row',
  'row-index',
  'blob',
  'timer',
  'dead-letter',
  'dead-letter-error',
  'message',
  'event',
  'diary',
  'far',
  'run',
  'run-child-child',
  'signal',
  'idempotency-key',
  'result',
  'backend-result',
  'reply',
];

/** An erasure also drops the old replies of all other sessions. */
export const LASTING_PLACES = PLACES.filter((place) => place !== 'reply');

/** Options with which history expires within a test. On a busy host, a snapshot takes several seconds. */
export const SHORT_AGES = {
  settings: { maxHistoryMs: 10_000 },
  backup: { retentionMs: 12_000, snapshotIntervalMs: 5_000 },
};

/** Real nodes with disks and a continuous backup. Everything closes with the test. */
export class Town {
  readonly workspace = new Workspace({});
  readonly secret = createSecret();
  readonly backup = pathToFileURL(this.workspace.path('backup')).href;
  nodes: readonly DecoraftNode[] = [];
  addresses: readonly string[] = [];
  admin!: ClusterAdmin;
  backend!: Cluster;

  static async start(
    ids: readonly string[],
    options: Partial<Pick<NodeOptions, 'backup' | 'machines' | 'settings'>> = {},
  ): Promise<Town> {
    const town = new Town();
    const peers = await freePeers(ids);
    const backup = { to: town.backup, intervalMs: 100, ...options.backup };
    town.nodes = await Promise.all(ids.map((id) => town.#startNode({ ...options, id, peers, backup })));
    await town.open(Object.values(peers));
    return town;
  }

  /** Connects to running nodes, and makes events and messages pile up in them. */
  async open(addresses: readonly string[]): Promise<void> {
    this.addresses = addresses;
    this.admin = await this.openAdmin();
    this.backend = await this.connect();
    const people = PersonClient.entities(this.backend, 'people');
    await new NamedSubscription(people, {
      name: 'search',
      events: ['onStored'],
      whenFull: 'refuse',
    }).create();
    await new PauseServiceClient(this.admin, PAUSE_SERVICE).pause('paused');
  }

  get replicas() {
    return this.nodes.flatMap(({ groups, raft }) => [raft, ...groups.values()]);
  }

  /** Without an ID, connects with the secret. */
  async connect(id?: string, addresses = this.addresses): Promise<Cluster> {
    const { secret } = this;
    const credentials = id ? { token: await createToken({ secret, id }) } : { secret };
    const client = await connect(addresses, { ...credentials, sessionTimeoutMs: 60_000, logger: noopLogger });
    onTestFinished(() => client.close());
    return client;
  }

  async openAdmin(roles?: readonly string[]): Promise<ClusterAdmin> {
    const { addresses, secret } = this;
    const credentials = roles ? { token: await createToken({ secret, id: 'olga', roles }) } : { secret };
    const admin = new ClusterAdmin({ addresses, ...credentials });
    onTestFinished(() => admin.close());
    return admin;
  }

  /** Lets a user store a text in all {@link PLACES}, and write to two places that it shares. */
  async store(id: string, text: string): Promise<Cluster> {
    const user = await this.connect(id);
    // Her token stays valid, so a callback would open another session after each round of an erasure.
    await PersonClient.entities(user, 'people').get(id).onStored().ready;
    await call(user, 'people', id).run('store', text);
    await call(user, 'diaries', `of-${id}`).run('write', `${text}-diary`);
    await call(user.group('far'), 'diaries', `of-${id}`).run('write', `${text}-far`);
    await call(user, 'diaries', 'shared').run('write', 'hello');
    await call(user, 'board').run('write', 'hello');
    await call(user, 'errands', `of-${id}`).run('start', `${text}-run`, 2);
    await call(user, 'errands', `of-${id}`).run('note', text);
    await echoOnce(user, `${text}-idempotency-key`, [id, text, 'result']);
    await echoOnce(this.backend, crypto.randomUUID(), [id, text, 'backend-result']);
    await call(user, 'people', id).run('echo', text, 'reply');
    return user;
  }

  /** Like {@link store}, and waits until the nodes in this process have the text in all places. */
  async settle(id: string, text: string): Promise<Cluster> {
    const user = await this.store(id, text);
    await until(
      'the state has the text in all places',
      () => this.findInState(text).length === PLACES.length,
    );
    return user;
  }

  /** Returns the snapshots of all replicas, with one character per byte. */
  readState(): string {
    return this.replicas.map(({ replica }) => Buffer.from(replica.snapshot()).toString('latin1')).join('');
  }

  findInState(text: string): readonly string[] {
    return findPlaces(this.readState(), text);
  }

  /** Returns the content of each file below a folder, with one character per byte. */
  *readFiles(folder: string): Iterable<readonly [name: string, content: string]> {
    const directory = this.workspace.path(folder);
    for (const entry of unlessDeleted(() => readdirSync(directory, { withFileTypes: true })) ?? []) {
      const name = join(folder, entry.name);
      if (entry.isDirectory()) yield* this.readFiles(name);
      else if (entry.isFile())
        yield [name, unlessDeleted(() => readFileSync(join(directory, entry.name), 'latin1')) ?? ''];
    }
  }

  findFiles(folder: string, text: string): readonly string[] {
    const found: string[] = [];
    for (const [name, content] of this.readFiles(folder))
      if (content.includes(text) || name.includes(text)) found.push(name);
    return found;
  }

  findOnDisk(folder: string, text: string): readonly string[] {
    const found = Array.from(this.readFiles(folder), ([, content]) => findPlaces(content, text)).flat();
    return PLACES.filter((place) => found.includes(place));
  }

  async untilUploaded(): Promise<void> {
    for (const { group, replica } of this.replicas) await this.untilBackupHas(group, replica.appliedIndex);
  }

  async untilBackupHas(group: string, index: number): Promise<void> {
    await until(`${group} is uploaded`, async () => {
      const { histories } = await (await openSource(this.backup)).readHistories(group);
      return histories.some(({ chains }) => chains.at(-1)!.end.index >= index);
    });
  }

  /** Returns the path. Waits for `far`, because a backup fails while a group is founded but does not run yet. */
  async takeBackup(): Promise<string> {
    await call(this.backend.group('far'), 'diaries', 'any').read('read');
    const to = this.workspace.path('file');
    await takeBackup({ from: this.addresses, secret: this.secret, to });
    return to;
  }

  /** Restores into the folder `id`. */
  async restore(id: string, options: Partial<RestoreOptions> = {}) {
    const peers = await freePeers([id]);
    const address = peers[id]!;
    const directory = this.workspace.path(id);
    const { erasures } = await restoreBackup({
      ...createCode(),
      from: this.backup,
      directory,
      id,
      address,
      ...options,
    });
    const start = async (): Promise<Cluster> => {
      await this.#startNode({ id, peers });
      return this.connect(undefined, [address]);
    };
    return { erasures, start };
  }

  async #startNode(options: Partial<NodeOptions> & { readonly id: string }): Promise<DecoraftNode> {
    const { secret, workspace } = this;
    const dataDir = workspace.path(options.id);
    const node = await startNode({
      ...createCode(),
      secret,
      dataDir,
      logger: noopLogger,
      handleSignals: false,
      ...options,
    });
    onTestFinished(() => node.close());
    return node;
  }
}

/** Allows for a loaded machine. */
export function call(client: Cluster, machine: string, key?: string): Caller {
  return callWithDefaults(client, machine, key).with({ timeoutMs: 60_000 });
}

export function findPlaces(content: string, text: string): readonly string[] {
  return PLACES.filter((place) => content.includes(`${text}-${place}`));
}

export function echoOnce(client: Cluster, key: string, args: readonly string[]): Promise<unknown> {
  const keyed = { key, fingerprint: '', call: createCall('echo', args, machineId('people')) };
  return client.command({
    machine: KEYS_NAME,
    operation: ONCE.id,
    name: ONCE.name,
    args: toKeyedArguments(keyed),
    key: args[0],
  });
}

function unlessDeleted<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw thrown;
  }
}
