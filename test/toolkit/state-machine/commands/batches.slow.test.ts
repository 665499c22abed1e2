import { operationId } from 'decoraft/internal/protocol';
import type { Cluster, DecoraftError } from 'decoraft/client';
import type { HostSettings } from 'decoraft/internal/host';
import { afterEach, describe, expect, it } from 'vitest';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import { Counter } from '../../../../examples/counter/src/counter.machine.js';
import { Board } from './message-limits/board.machine.js';
import { BoardClient } from './message-limits/generated/board.client.js';
import './message-limits/generated/operations.js';
import { SourceCounter } from '../../../support/source-counter.js';
import { VirtualCluster, type VirtualOptions } from '../../../support/virtual-cluster.js';

const MEBIBYTE = 1_048_576;
const IDS = ['a', 'b', 'c'];

let cluster: VirtualCluster;
let client: Cluster;
let counter: CounterClient;
let board: BoardClient;
let leader: string;

afterEach(() => cluster.close());

async function start(settings: Partial<HostSettings> = {}, options: VirtualOptions = {}): Promise<void> {
  const machines = () => ({ board: new Board(), total: new Counter() });
  cluster = await VirtualCluster.start(settings, { machines, ...options });
  leader = await cluster.leader();
  client = await cluster.connect({ limits: { maxMessageBytes: MEBIBYTE } });
  counter = new CounterClient(client, 'total');
  board = new BoardClient(client, 'board');
  await cluster.during(board.put(''));
  await cluster.pass(500);
}

const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1);

/** Returns the result or the error code of each call. */
const settle = (calls: readonly Promise<unknown>[]): Promise<unknown[]> =>
  cluster.during(Promise.all(calls.map((call) => call.catch((error: DecoraftError) => error.code))));

/** A call without a contract, which the client cannot check. */
const untyped = (name: string, ...args: unknown[]) => ({
  machine: 'total',
  operation: operationId(name),
  name,
  args,
});

describe('commands of one turn', () => {
  it('share log entries of at most 256 commands, and each has its own result', async () => {
    await start();
    // Until a method has run, the leader assumes that it is slow, and appends smaller parts.
    await cluster.during(counter.add(0));
    const before = cluster.node(leader).lastIndex;
    expect(await settle(upTo(600).map(() => counter.add(1)))).toEqual(upTo(600));
    expect(cluster.node(leader).lastIndex - before).toBe(3);
  });

  it('share log entries of at most 128 KiB of arguments', async () => {
    await start();
    const before = cluster.node(leader).lastIndex;
    await settle(upTo(26).map(() => board.put('x'.repeat(10_000))));
    expect(cluster.node(leader).lastIndex - before).toBe(2);
  });

  it('fail one by one, and the others run in order', async () => {
    await start();
    const results = await settle([
      counter.add(1),
      board.repeat('x', -1),
      counter.add(1),
      client.command(untyped('add', 'one')),
      counter.add(1),
      client.command(untyped('missing')),
      counter.add(1),
    ]);
    expect(results).toEqual([1, 'CommandRejected', 2, 'InvalidArgument', 3, 'Unimplemented', 4]);
  });

  it('run once and return all results, even if these do not fit into one message', async () => {
    await start();
    const sizes = [600_000, 600_001, 2 * MEBIBYTE, 600_002];
    const take = async (): Promise<number> => (await board.take()).length;
    const results = await settle(sizes.flatMap((size) => [board.repeat('x', size), take(), counter.add(1)]));
    expect(results).toEqual(
      sizes.flatMap((size, at) => [size, size > MEBIBYTE ? 'ResultTooLarge' : size, at + 1]),
    );
  });

  it('count one by one towards the limits of a node', async () => {
    await start({ maxClientProposals: 4 });
    const before = cluster.node(leader).lastIndex;
    expect(await settle(upTo(40).map(() => counter.add(1)))).toEqual(upTo(40));
    expect(cluster.node(leader).lastIndex - before).toBeGreaterThanOrEqual(10);
  });

  it('count one by one towards the next snapshot', async () => {
    await start({ snapshotEntries: 100 });
    await settle(upTo(100).map(() => counter.add(1)));
    await expect(
      cluster.until('a snapshot exists', () => cluster.node(leader).log?.snapshot()),
    ).resolves.toBeDefined();
  });

  it('let the event loop run between them if they are slow, and reads never go back meanwhile', async () => {
    // Each addition takes 5 ms on the clock of its node.
    const counters = IDS.map(() => new SourceCounter());
    const unused = [...counters];
    const getTotal = (id: string): number => counters[IDS.indexOf(id)]!.current();
    await start(
      {},
      {
        machines: () => ({ board: new Board(), total: unused.shift()! }),
        clock: (id, clock) => ({
          now: () => clock.now(),
          after: (delayMs, callback) => clock.after(delayMs, callback),
          monotonicMs: () => clock.monotonicMs() + 5 * getTotal(id),
        }),
      },
    );
    const { term } = await cluster.during(client.info());
    const adding = Promise.all(upTo(250).map(() => counter.add(1)));
    await cluster.until('the batch has begun', () => getTotal(leader) > 0);
    expect(getTotal(leader)).toBeLessThan(250);
    const totals: number[] = [];
    while (totals.length < 6) totals.push(await cluster.during(counter.current()));
    expect(totals).toEqual(totals.toSorted((left, right) => left - right));
    expect(await cluster.during(adding)).toEqual(upTo(250));
    expect(await cluster.during(client.info())).toMatchObject({ leader, term });
  });
});

describe('queries of one turn', () => {
  it('fail one by one', async () => {
    await start();
    const calls = [
      board.size(),
      client.query(untyped('missing')),
      client.query(untyped('current', 1)),
      counter.current(),
    ];
    expect(await settle(calls)).toEqual([0, 'Unimplemented', 'InvalidArgument', 0]);
  });

  it('return all results, even if these do not fit into one message', async () => {
    await start();
    await cluster.during(board.repeat('x', 200_000));
    const lengths = await settle(upTo(12).map(async () => (await board.read()).length));
    expect(lengths).toEqual(upTo(12).map(() => 200_000));
  });

  it('are split if a node admits fewer at once', async () => {
    await start({ maxPendingReads: 8 });
    expect(await settle(upTo(50).map(() => board.size()))).toEqual(upTo(50).map(() => 0));
  });

  it('are cancelled by their own signals only', async () => {
    await start();
    const controller = new AbortController();
    const calls = [board.with({ signal: controller.signal }).size(), board.size()];
    controller.abort({ code: 'aborted' });
    expect(await settle(calls)).toEqual(['aborted', 0]);
  });
});
