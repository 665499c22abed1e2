import type { DecoraftError } from 'decoraft/client';
import type { RpcLimits } from 'decoraft/internal/rpc';
import { Queues, ReplicatedMap, ReplicatedSet } from '@decoraft/collections';
import { Queue, ReplicatedMapClient, ReplicatedSetClient } from '@decoraft/collections/client';
import { afterEach, describe, expect, it } from 'vitest';
import { Board } from './message-limits/board.machine.js';
import { BoardClient } from './message-limits/generated/board.client.js';
import './message-limits/generated/operations.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

const MEBIBYTE = 1_048_576;
const IDS = ['a', 'b', 'c'] as const;
const LARGE: Partial<RpcLimits> = { maxMessageBytes: 4 * MEBIBYTE };
const SMALL: Partial<RpcLimits> = { maxMessageBytes: MEBIBYTE };

const machines = () => ({
  board: new Board(),
  map: new ReplicatedMap(),
  set: new ReplicatedSet(),
  queues: new Queues(),
});

let cluster: VirtualCluster;

afterEach(() => cluster.close());

async function start(rpcLimits: (id: string) => Partial<RpcLimits>): Promise<BoardClient> {
  cluster = await VirtualCluster.start({}, { machines, rpcLimits });
  const client = await cluster.connect({ limits: LARGE });
  return new BoardClient(client, 'board', { timeoutMs: 20_000 });
}

/** A client with the smallest limit. It connects to a follower first. */
async function connectThroughFollower(): Promise<BoardClient> {
  const leader = await cluster.leader();
  const follower = IDS.find((id) => id !== leader) ?? 'a';
  const client = await cluster.connect({ limits: SMALL }, [cluster.address(follower)]);
  return new BoardClient(client, 'board', { timeoutMs: 20_000 });
}

const catchError = (call: Promise<unknown>): Promise<DecoraftError> =>
  cluster.during(
    call.then(
      (result) => Promise.reject(new Error(`an error was expected, not the result ${String(result)}`)),
      (error: unknown) => error as DecoraftError,
    ),
  );

async function untilEqual(): Promise<void> {
  const states = (): readonly string[] =>
    IDS.map((id) => `${cluster.node(id).appliedIndex} ${cluster.node(id).stateHash}`);
  await cluster.until('all nodes are equal', () => new Set(states()).size === 1);
}

describe('a command', () => {
  it('of the maximum size is committed on all nodes; one byte more is rejected, and the group continues', async () => {
    const board = await start(() => SMALL);
    const tooLarge = 'x'.repeat(MEBIBYTE - 10_000);
    const { code, data, message } = await catchError(board.put(tooLarge));
    const { bytes, maxBytes } = data as { bytes: number; maxBytes: number };
    expect([code, bytes > maxBytes]).toEqual(['InvalidArgument', true]);
    expect(message).toContain('limits.maxMessageBytes');
    const length = tooLarge.length - (bytes - maxBytes);
    expect(await cluster.during(board.put('x'.repeat(length)))).toBe(length);
    expect((await catchError(board.put('x'.repeat(length + 1)))).code).toBe('InvalidArgument');
    expect((await cluster.during(board.read())).length).toBe(length);
    expect((await cluster.during(board.take())).length).toBe(length);
    await untilEqual();
  });

  it('larger than a message to a follower is committed while the limit is changed node by node', async () => {
    const board = await start((id) => (id === 'a' ? LARGE : SMALL));
    if ((await cluster.leader()) !== 'a') await cluster.during(cluster.node('a').transferLeadership('a'));
    const length = 2 * MEBIBYTE;
    const calls = [board.put('x'.repeat(length)), board.put('y'), board.put('z'.repeat(length))];
    expect(await cluster.during(Promise.all(calls))).toEqual([length, 1, length]);
    await untilEqual();
    // A restarted follower replays its log and follows again.
    await cluster.stopNode('b');
    expect(await cluster.during(board.put('x'.repeat(length)))).toBe(length);
    await cluster.startNode('b');
    expect(await cluster.during(board.put('small'))).toBe(5);
    await untilEqual();
  });
});

describe('a result', () => {
  it('that is too large for its client is a typed error with size, limit and next step, although the command ran', async () => {
    const board = await start(() => LARGE);
    const small = await connectThroughFollower();
    const length = 2 * MEBIBYTE;
    await cluster.during(board.repeat('x', length));
    const read = await catchError(small.read());
    expect([read.code, read.nextStep]).toEqual(['ResultTooLarge', 'fix the call']);
    expect(read.message).toMatch(
      /result has 2\d{6} bytes, but the caller accepts 1\d{6}; .* raise limits.maxMessageBytes/,
    );
    const taken = await catchError(small.take());
    expect([taken.code, taken.message]).toEqual(['ResultTooLarge', expect.stringContaining('was executed')]);
    expect(await cluster.during(small.size())).toBe(0);
  });

  it('is returned just below the limit and rejected just above it', async () => {
    const board = await start(() => LARGE);
    const small = await connectThroughFollower();
    await cluster.during(board.repeat('x', 2 * MEBIBYTE));
    const [, bytes = 0, maxBytes = 0] =
      /has (\d+) bytes, but the caller accepts (\d+)/
        .exec((await catchError(small.read())).message)
        ?.map(Number) ?? [];
    const length = maxBytes - (bytes - 2 * MEBIBYTE);
    await cluster.during(board.repeat('x', length));
    expect((await cluster.during(small.read())).length).toBe(length);
    await cluster.during(board.repeat('x', length + 1));
    expect((await catchError(small.read())).code).toBe('ResultTooLarge');
  });
});

describe('an event', () => {
  it('of any size arrives in order, also at a client with the smallest limit', async () => {
    const board = await start(() => SMALL);
    const small = await connectThroughFollower();
    const lengths: number[] = [];
    const stop = await cluster.during(small.onText((text) => void lengths.push(text.length)));
    const sizes = [1, 262_100, 262_144, 3 * MEBIBYTE, 5, 6 * MEBIBYTE, 2];
    for (const size of sizes) await cluster.during(board.repeat('x', size));
    await cluster.until('all events have arrived', () => lengths.length === sizes.length);
    expect(lengths).toEqual(sizes);
    expect(stop.status.kind).toBe('live');
  });

  it("larger than the group's limit ends the subscription with a reason, which the node logs", async () => {
    const logged: string[] = [];
    cluster = await VirtualCluster.start(
      {},
      {
        machines,
        limits: () => ({ pendingEventBytes: MEBIBYTE }),
        logger: { log: (_, message) => void logged.push(message) },
      },
    );
    const board = new BoardClient(await cluster.connect(), 'board', { timeoutMs: 20_000 });
    // The first leader proposes the limits.
    await cluster.until('the group has agreed on its limits', () =>
      IDS.every((id) => cluster.node(id).limits.pendingEventBytes === MEBIBYTE),
    );
    const texts = board.onText();
    await cluster.during(texts.ready);
    expect(await cluster.during(board.repeat('x', 2 * MEBIBYTE))).toBe(2 * MEBIBYTE);
    await cluster.until('the subscription has ended', () => texts.status.kind === 'ended');
    expect(texts.status).toMatchObject({ reason: { code: 'SubscriptionOverflow' } });
    expect(logged).toContain('a subscription ended');
  });
});

describe('collections', () => {
  it('return entries and items of any total size, in pages and batches that fit', async () => {
    await start(() => SMALL);
    const client = await cluster.connect({ limits: SMALL });
    const map = new ReplicatedMapClient<string>(client, 'map', { timeoutMs: 20_000 });
    const queue = new Queue<string>(client, 'queues', 'work', { timeoutMs: 20_000 });
    const value = 'x'.repeat(300_000);
    for (let number = 0; number < 8; number++) {
      await cluster.during(map.set(`key ${number}`, value));
      await cluster.during(queue.enqueue(value));
    }
    const entries = async (): Promise<number> => {
      let count = 0;
      for await (const entry of map.entries()) count += Number(entry.value === value);
      return count;
    };
    expect(await cluster.during(entries())).toBe(8);
    let received = 0;
    while (received < 8) {
      const items = await cluster.during(queue.receive({ max: 20 }));
      expect(items.length).toBeGreaterThan(0);
      received += items.length;
    }
    expect(received).toBe(8);
  });

  it('return the values of a set of any size', async () => {
    await start(() => SMALL);
    const client = await cluster.connect({ limits: SMALL });
    const set = new ReplicatedSetClient<string>(client, 'set', { timeoutMs: 20_000 });
    const tooLarge = MEBIBYTE - 10_000;
    const { data } = await catchError(set.add('x'.repeat(tooLarge)));
    const { bytes, maxBytes } = data as { bytes: number; maxBytes: number };
    const lengths = [5, 300_000, 500_000, 600_000, tooLarge - (bytes - maxBytes)];
    for (const length of lengths) expect(await cluster.during(set.add('x'.repeat(length)))).toBe(true);
    const found: number[] = [];
    const read = async (): Promise<void> => {
      for await (const value of set.values()) found.push(value.length);
    };
    await cluster.during(read());
    expect(found.toSorted((left, right) => left - right)).toEqual(lengths);
  });
});
