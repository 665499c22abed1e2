import { decodeValue, type Dialer, encodeValue, splitFrames } from 'decoraft/internal/rpc';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import type { Counter } from '../../../examples/counter/src/counter.machine.js';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { FullReplica } from '../../support/replicas.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';

let cluster: VirtualCluster;
let counter: CounterClient;
let reasons: unknown[];
/** The instance whose next snapshot never ends. */
let hanging: Counter | undefined;
let isCut: boolean;

/** Makes the next view of {@link hanging} endless, like that of a state that is too large for its node. */
function slowDownViews(): void {
  const { views } = new FullReplica({ encode: encodeValue, decode: decodeValue });
  const prototype = Object.getPrototypeOf(views) as typeof views;
  const open = Reflect.get(prototype, 'open');
  const spy = vi.spyOn(prototype, 'open').mockImplementation(function (this: typeof views, machine) {
    const view = open.call(this, machine);
    if (machine.instance !== hanging) return view;
    hanging = undefined;
    view.source.next = () => new Uint8Array(32 * 1024);
    return view;
  });
  onTestFinished(() => spy.mockRestore());
}

/** Drops Raft's messages to `c` while {@link isCut}. */
function createDialer(_id: string, network: Dialer): Dialer {
  const dial: Dialer['dial'] = async (address, events, options) => {
    const connection = await network.dial(address, events, options);
    const send = connection.send.bind(connection);
    connection.send = (message) => {
      for (const { bytes, kind } of splitFrames(message))
        if (!isCut || kind !== 'send' || address !== cluster.address('c')) send(bytes);
    };
    return connection;
  };
  return { dial };
}

async function add(count: number): Promise<void> {
  for (let left = count; left > 0; left--) await cluster.during(counter.add(1));
}

beforeEach(async () => {
  [reasons, isCut] = [[], false];
  cluster = await VirtualCluster.start(
    { snapshotEntries: 20, snapshotTailEntries: 2, stateCheckEntries: 2 },
    {
      dialer: createDialer,
      logger: { log: (_level, _message, fields) => void reasons.push(fields?.['reason']) },
    },
  );
  counter = new CounterClient(await cluster.connect(), 'counter');
  await cluster.leadBy('a');
  slowDownViews();
  hanging = cluster.machine('c');
  await add(50);
});

afterEach(() => cluster.close());

it('a node whose snapshot does not end skips further comparisons', () => {
  expect(reasons).toContainEqual(expect.stringContaining('the comparison was skipped'));
});

it("the leader's snapshot replaces one that does not end", async () => {
  isCut = true;
  await add(50);
  isCut = false;
  await cluster.until('c has caught up', () => cluster.machine('c').current() === 100);
  await add(1);
  expect(await cluster.during(cluster.node('c').takeSnapshot())).toBeGreaterThan(100);
  expect(cluster.node('c').waiting).toEqual([]);
});
