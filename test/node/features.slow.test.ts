/** These tests find the features of a node by reflection, so they cover the next one too. */
import { connect } from 'decoraft/client';
import { PAUSE_SERVICE, PauseServiceClient, pauses } from 'decoraft/features/pauses';
import { noopLogger } from 'decoraft/internal/base';
import { ERASURE_SERVICE, ErasureServiceClient } from 'decoraft/internal/features/erasure';
import { listFeatures } from 'decoraft/internal/node';
import { type ClientProposal, encodeProposal, type Proposal } from 'decoraft/internal/protocol';
import { methodId, openChannel, serviceId } from 'decoraft/internal/rpc';
import {
  durableStorage,
  memoryStorage,
  RaftService,
  type RaftServiceOptions,
  RpcServer,
} from 'decoraft/parts';
import { ClusterAdmin, createSecret, createToken, entities, startNode, takeBackup } from 'decoraft/server';
import { rmSync } from 'node:fs';
import { globSync } from 'tinyglobby';
import { afterEach, describe, expect, it, onTestFinished } from 'vitest';
import { CounterClient } from '../../examples/counter/src/generated/counter.client.js';
import { Counter } from '../../examples/counter/src/generated/operations.js';
import { Flow } from '../features/workflows/generated/operations.js';
import { closeAll, later } from '../support/later.js';
import { freePeers } from '../support/node-process.js';
import { createDirectory } from '../features/monitoring/promtool.js';

/** The compiler refuses this list if it lacks a kind of the toolkit. */
const TOOLKIT_ENTRIES = {
  'advance-time': true,
  'agree-machines': true,
  configure: true,
  'events-seen': true,
  'expire-sessions': true,
  'hold-upgrades': true,
  'reject-states': true,
  'remove-machine': true,
  'resolve-messages': true,
  'reuse-machine': true,
  'seal-session': true,
  'state-check': true,
  'state-hashes': true,
  'user-turns': true,
  verdict: true,
} satisfies Record<Exclude<Proposal['kind'], ClientProposal['kind'] | `${string}.${string}`>, true>;

afterEach(closeAll);

describe('a token without roles', () => {
  async function start() {
    const secret = createSecret();
    const options = {
      id: 'a',
      peers: await freePeers(['a']),
      dataDir: createDirectory(),
      logger: noopLogger,
    };
    const node = later(
      await startNode({ ...options, secret, machines: { counter: new Counter() }, groups: {} }),
    );
    const token = await createToken({ id: 'eve', secret });
    const channel = await openChannel(node.address, { token });
    onTestFinished(() => channel.close());
    return { channel, node };
  }

  it("can call no operator's method", async () => {
    const { channel, node } = await start();
    const ofFeatures = listFeatures().flatMap(({ services = {} }) => Object.keys(services));
    const isOpen = (name: string) => /^decoraft\.(?:health|group\.)/.test(name);
    const services = node.server.services().filter(({ name }) => !isOpen(name));
    expect(services.map(({ name }) => name)).toEqual(
      expect.arrayContaining(['decoraft.admin', ...ofFeatures]),
    );
    for (const service of services)
      for (const { id, name } of service.methods.filter(({ kind }) => kind === 'unary'))
        await expect(
          channel.call(service.id, id, Uint8Array.of(0x90)),
          `${service.name}.${name}`,
        ).rejects.toMatchObject({ code: 'PermissionDenied' });
  });

  it("can propose no leader's entry", async () => {
    const { channel, node } = await start();
    const ofParts = [...node.raft.groupStatus.replica.features.entries.keys()];
    expect(ofParts).toContain('pauses.set');
    for (const kind of [...Object.keys(TOOLKIT_ENTRIES), ...ofParts]) {
      const payload = encodeProposal({ kind } as Proposal);
      await expect(
        channel.call(serviceId('decoraft.group.main'), methodId('propose'), payload),
      ).rejects.toThrow(`PermissionDenied: only the leader may propose ${kind}`);
    }
  });
});

describe("an operator's method", () => {
  async function connectAsAdmin() {
    const peers = await freePeers(['a']);
    const options = { id: 'a', peers, dataDir: createDirectory(), logger: noopLogger };
    const node = later(await startNode({ ...options, machines: { counter: new Counter() } }));
    const admin = new ClusterAdmin({ addresses: [node.address] });
    onTestFinished(() => admin.close());
    return { admin, node };
  }

  it('refuses a misspelt option', async () => {
    const { admin } = await connectAsAdmin();
    const selection = { state: 'failed', comand: 'counter.add' } as const;
    await expect(admin.resolveMessages('discard', selection)).rejects.toThrow(
      'the property "comand" is unknown',
    );
  });

  it('refuses the time of an erasure that a snapshot could not store', async () => {
    const { admin, node } = await connectAsAdmin();
    const service = new ErasureServiceClient(admin, ERASURE_SERVICE);
    const targets = { principals: ['bob'], entities: [], shared: [], keepsParents: false };
    for (const timeMs of [1e300, -1, 1.5])
      await expect(service.erase({ ...targets, timeMs })).rejects.toThrow(
        'timeMs must be whole milliseconds',
      );
    await node.raft.takeSnapshot();
  });
});

describe('a node that lacks a feature of its group', () => {
  async function create(directory: string, address: string, options: Partial<RaftServiceOptions> = {}) {
    const server = later(new RpcServer({ address, logger: noopLogger }));
    await server.listen();
    const raft = later(new RaftService({ server, id: 'a', storage: durableStorage(directory), ...options }));
    raft.register('counter', new Counter());
    return { raft, server };
  }

  it.each(['entry', 'snapshot'])('names it instead of skipping its %s, and loses nothing', async (place) => {
    const directory = createDirectory();
    const peers = await freePeers(['a']);
    const address = peers['a']!;
    const first = await create(directory, address, { features: [pauses] });
    await first.raft.bootstrap(peers);
    const admin = new ClusterAdmin({ addresses: [address] });
    onTestFinished(() => admin.close());
    const client = new PauseServiceClient(admin, PAUSE_SERVICE);
    await new CounterClient(later(await connect([address])), 'counter').add(1);
    await client.pause('counter');
    await closeAll();
    // A group takes a snapshot when it closes.
    if (place === 'entry')
      for (const path of globSync('*.snapshot', { cwd: directory, absolute: true })) rmSync(path);

    const second = await create(directory, address);
    const failure = new Promise((resolve) => {
      second.raft.on('failed', resolve);
      second.raft.bootstrap(peers).catch(resolve);
    });
    expect(String(await failure)).toMatch(
      new RegExp(`${place}.* needs the feature pauses.*decoraft/features/pauses`),
    );
    await closeAll();

    await (await create(directory, address, { features: [pauses] })).raft.bootstrap(peers);
    await expect.poll(() => client.list()).toContainEqual({ name: 'counter', isPaused: true });
  });

  it('names it to a client, also if another group of the server has it', async () => {
    const peers = await freePeers(['a']);
    const addresses = [peers['a']!];
    const { raft, server } = await create(createDirectory(), addresses[0]!);
    await raft.bootstrap(peers);
    const admin = new ClusterAdmin({ addresses });
    onTestFinished(() => admin.close());
    const pause = () => new PauseServiceClient(admin, PAUSE_SERVICE).pause();
    await expect(pause()).rejects.toThrow('Unimplemented: the node lacks the feature pauses');
    await expect(takeBackup({ from: addresses, to: createDirectory() })).rejects.toThrow(
      'lacks the feature backup',
    );

    const options = { server, id: 'a', group: 'other', storage: memoryStorage(), features: [pauses] };
    await later(new RaftService(options)).bootstrap(peers);
    await expect(pause()).rejects.toThrow('Unimplemented: group main lacks the feature pauses');
    expect(raft.isServing).toBe(true);
  });

  it('refuses a workflow', async () => {
    const { raft } = await create(createDirectory(), '127.0.0.1:0');
    expect(() => raft.register('flows', entities(Flow))).toThrow('machine flows needs the feature workflows');
  });
});
