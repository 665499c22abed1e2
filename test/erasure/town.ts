import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { type Cluster, connect, NamedSubscription } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { KEYS_NAME, machineId, ONCE, toKeyedArguments } from 'decoraft/internal/protocol';
import { openSource } from 'decoraft/internal/replay';
import {
  ClusterAdmin,
  createSecret,
  createToken,
  type DecoraftNode,
  entities,
  type NodeOptions,
  restoreBackup,
  type RestoreOptions,
  startNode,
} from 'decoraft/server';
import { onTestFinished } from 'vitest';
import { Workspace } from '../../packages/cli/test/command.js';
import { createCall } from '../split/group-log.js';
import { freePeers, until } from '../support/node-process.js';
import { call as callWithDefaults, type Caller } from '../swarm/feature.js';
import { Diary, Errand, Person } from './generated/operations.js';
import { PersonClient } from './generated/person.client.js';

/** The suffixes with which {@link Town.settle} stores a text, one for each place. */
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

export const createCode = () => ({
  machines: {
    people: entities(Person),
    diaries: entities(Diary),
    paused: entities(Diary),
    errands: entities(Errand),
    board: new Diary(),
  },
  groups: { far: () => ({ machines: { diaries: entities(Diary) } }) },
});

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
    options: Pick<NodeOptions, 'backup' | 'settings'> = {},
  ): Promise<Town> {
    const town = new Town();
    const peers = await freePeers(ids);
    const backup = { to: town.backup, intervalMs: 100, ...options.backup };
    town.addresses = Object.values(peers);
    town.nodes = await Promise.all(ids.map((id) => town.#startNode({ ...options, id, peers, backup })));
    town.admin = await town.openAdmin();
    town.backend = await town.connect();
    const people = PersonClient.entities(town.backend, 'people');
    await new NamedSubscription(people, {
      name: 'search',
      events: ['onStored'],
      whenFull: 'refuse',
    }).create();
    await town.admin.pause('paused');
    return town;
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
  async settle(id: string, text: string): Promise<Cluster> {
    const user = await this.connect(id);
    await call(user, 'people', id).listen('onStored', () => {});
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

  async untilUploaded(): Promise<void> {
    for (const { group, replica } of this.replicas) {
      const index = replica.appliedIndex;
      await until(`${group} is uploaded`, async () => {
        const { histories } = await (await openSource(this.backup)).readHistories(group);
        return histories.some(({ chains }) => chains.at(-1)!.end.index >= index);
      });
    }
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
