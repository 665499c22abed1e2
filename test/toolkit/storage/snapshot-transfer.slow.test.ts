import type { Dialer } from 'decoraft/internal/rpc';
import { afterEach, describe, expect, it, onTestFinished } from 'vitest';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { SourceCounter } from '../../support/source-counter.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';

const BALLAST_BYTES = 3_000_000;
const PIECE_BYTES = 128 * 1024;
const LINK_BYTES = 500_000;

let cluster: VirtualCluster;

afterEach(() => cluster.close());

/** A machine whose snapshot has many chunks. Unlike bytes, a string is not copied for each command. */
function heavy(): SourceCounter {
  return Object.assign(new SourceCounter(), { ballast: 'x'.repeat(BALLAST_BYTES) });
}

/** Links that count the large messages from the dialled side, and can delay them or break. */
class Link {
  bytes = 0;
  /** Breaks the link after this many bytes of large messages. */
  breaksAfter = Infinity;
  breaks = 0;
  isSlow = false;
  /** The time for a large message while the link is slow. */
  slowMs = 60;

  over(network: Dialer): Dialer {
    return {
      dial: async (address, events, options) => {
        let left = this.breaksAfter;
        let last = Promise.resolve();
        const deliver = (bytes: Uint8Array, countedBytes: number): void => {
          if (left < 0) return;
          this.bytes += countedBytes;
          left -= countedBytes;
          if (left >= 0) return events.message(bytes);
          this.breaks += 1;
          connection.close(1_006, 'the link is lost');
        };
        const message = (bytes: Uint8Array): void => {
          const isLarge = bytes.length > 16_384;
          last = after(last, isLarge && this.isSlow ? this.slowMs : 0, () =>
            deliver(bytes, isLarge ? bytes.length : 0),
          );
        };
        const closed = (code: number, reason: string): void => {
          left = -1;
          events.closed(code, reason);
        };
        const connection = await network.dial(address, { ...events, closed, message }, options);
        return connection;
      },
    };
  }
}

/** Runs an action after a delay. */
async function after(earlier: Promise<void>, delayMs: number, act: () => void): Promise<void> {
  await earlier;
  if (delayMs > 0) await new Promise<void>((resolve) => void cluster.clock.after(delayMs, resolve));
  act();
}

interface WithoutC {
  readonly settings?: { readonly maxSnapshotBytes: number };
}

/** Advances all nodes except c until c needs a snapshot. */
async function withoutC(link: Link, options: WithoutC = {}): Promise<CounterClient> {
  const settings = { snapshotTailEntries: 2, ...options.settings };
  const dialer = (_: string, network: Dialer): Dialer => link.over(network);
  cluster = new VirtualCluster(settings, { ...options, machine: heavy, dialer });
  for (const id of ['a', 'b', 'c']) await cluster.startNode(id);
  await cluster.leader();
  await cluster.stopNode('c');
  const count = new CounterClient(await cluster.connect(), 'counter').with({ timeoutMs: 60_000 });
  for (let call = 0; call < 50; call++) await cluster.during(count.add(1));
  for (const id of ['a', 'b']) await cluster.during(cluster.node(id).takeSnapshot());
  return count;
}

describe('a follower that needs a snapshot', () => {
  it('receives it over a link that breaks repeatedly, and hardly any chunk twice', async () => {
    const link = new Link();
    await withoutC(link);
    link.breaksAfter = LINK_BYTES;
    await cluster.startNode('c');
    const leader = await cluster.leader();
    await cluster.until(
      'c has all',
      () => cluster.node('c').appliedIndex === cluster.node(leader).appliedIndex,
    );
    expect(cluster.node('c').stateHash).toBe(cluster.node(leader).stateHash);
    expect(link.breaks).toBeGreaterThan(BALLAST_BYTES / LINK_BYTES - 1);
    // Only chunks in flight are sent again, a few for each break.
    expect(link.bytes).toBeLessThan(1.1 * BALLAST_BYTES + link.breaks * 4 * PIECE_BYTES);
  });

  it('keeps its connection on a link of 64 kB/s', async () => {
    const link = Object.assign(new Link(), { isSlow: true, slowMs: 500 });
    await withoutC(link);
    await cluster.startNode('c');
    await cluster.until('most of it is there', () => link.bytes > 0.8 * BALLAST_BYTES);
    const { waiting } = cluster.node(await cluster.leader());
    expect(waiting.find(({ what }) => what === 'c to receive a snapshot')?.details).toMatch(/bytes sent$/);
  });

  it('resumes the transfer after a restart', async () => {
    const link = new Link();
    await withoutC(link);
    link.isSlow = true;
    await cluster.startNode('c');
    await cluster.until('much of it is there', () => link.bytes > BALLAST_BYTES / 2);
    await cluster.stopNode('c');
    link.isSlow = false;
    const before = link.bytes;
    await cluster.startNode('c');
    const leader = await cluster.leader();
    await cluster.until(
      'c has all',
      () => cluster.node('c').appliedIndex === cluster.node(leader).appliedIndex,
    );
    expect(link.bytes - before).toBeLessThan(BALLAST_BYTES / 2 + 8 * PIECE_BYTES);
  });

  it('receives it although it exceeds maxSnapshotBytes', async () => {
    await withoutC(new Link(), { settings: { maxSnapshotBytes: 1_000_000 } });
    await cluster.startNode('c');
    await cluster.until('c has all', () => cluster.node('c').appliedIndex > 50);
  });

  it('delays no other node: they commit and apply entries during the transfer', async () => {
    const link = new Link();
    const count = await withoutC(link);
    link.isSlow = true;
    await cluster.startNode('c');
    await cluster.until('some of it is on its way', () => link.bytes > 4 * PIECE_BYTES);
    const leader = await cluster.leader();
    const other = leader === 'a' ? 'b' : 'a';
    const before = cluster.node(other).status?.commit ?? 0;
    for (let call = 0; call < 20; call++) await cluster.during(count.add(1));
    await cluster.until('the other follows', () => (cluster.node(other).status?.commit ?? 0) >= before + 20);
    expect(link.bytes).toBeLessThan(BALLAST_BYTES);
    expect(cluster.node('c').appliedIndex).toBeLessThan(before);
    await cluster.until(
      'c has all',
      () => cluster.node('c').appliedIndex === cluster.node(leader).appliedIndex,
    );
  });

  it('stops with an error if the machine cannot be restored, and keeps the snapshot on disk', async () => {
    const link = new Link();
    await withoutC(link);
    link.isSlow = true;
    await cluster.startNode('c');
    const errors: unknown[] = [];
    const raft = cluster.node('c');
    raft.on('failed', (error) => errors.push(error));
    const machines: { $rebuildIndexes?: () => void } = SourceCounter.prototype as object;
    machines.$rebuildIndexes = () => {
      throw new RangeError('too large for this machine');
    };
    onTestFinished(() => void delete machines.$rebuildIndexes);
    await cluster.until('it has ended', () => errors.length > 0);
    expect(errors).toMatchObject([{ code: 'Internal' }]);
    expect(String(errors[0])).toContain('too large for this machine');
    expect(raft.log?.snapshot()?.index).toBeGreaterThan(50);
    await cluster.stopNode('c');
    delete machines.$rebuildIndexes;
    await cluster.startNode('c');
    const leader = await cluster.leader();
    await cluster.until(
      'c has all',
      () => cluster.node('c').appliedIndex === cluster.node(leader).appliedIndex,
    );
  });
});
