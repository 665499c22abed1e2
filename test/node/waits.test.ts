import type { Dialer } from 'decoraft/internal/rpc';
import { afterEach, expect, it } from 'vitest';
import { CounterClient } from '../../examples/counter/src/generated/counter.client.js';
import { Board } from '../toolkit/state-machine/commands/message-limits/board.machine.js';
import { BoardClient } from '../toolkit/state-machine/commands/message-limits/generated/board.client.js';
import '../toolkit/state-machine/commands/message-limits/generated/operations.js';
import { VirtualCluster } from '../support/virtual-cluster.js';

let cluster: VirtualCluster;

afterEach(async () => cluster.close());

const REPORT_MS = 5_500;

/** Messages that nodes or clients log at level `warn`. */
function warnings() {
  const lines: string[] = [];
  const log = (level: string, message: string, fields: { readonly node?: string } = {}): void => {
    if (level === 'warn') lines.push(`${fields.node ?? 'client'}: ${message}`);
  };
  return { lines, logger: { log } };
}

it('a node without a leader reports unreachable voters, in its log and in info()', async () => {
  const { lines, logger } = warnings();
  cluster = await VirtualCluster.start({}, { logger });
  await cluster.leader();
  const client = await cluster.connect();
  await cluster.stopNode('a');
  await cluster.stopNode('b');
  // A vote of b may be in flight, with which c leads for a moment.
  await cluster.pass(100);
  await cluster.until('c has no leader', () => cluster.node('c').leader === undefined);
  await cluster.pass(REPORT_MS);
  const { waiting } = await cluster.during(client.info(cluster.address('c')));
  expect(waiting.map(({ what }) => what)).toContain('a leader');
  expect(waiting[0]?.details).toMatch(/^1 of 3 voters reachable \(a: .+, b: .+\)$/);
  expect(waiting[0]?.waitedMs).toBeGreaterThan(5_000);
  expect(lines.filter((line) => line.includes('a leader'))).toEqual([
    expect.stringMatching(/^c: waiting for a leader for 5 s: 1 of 3 voters reachable \(a: .+, b: .+\)$/),
  ]);
  await cluster.startNode('a');
  await cluster.leader();
  await cluster.pass(1_000);
  expect(cluster.node('c').waiting).toEqual([]);
});

it('a leader reports a learner that it cannot promote', async () => {
  const { lines, logger } = warnings();
  cluster = await VirtualCluster.start({}, { logger });
  const leader = await cluster.leader();
  await cluster.joinNode('d');
  cluster.network.sever(cluster.address('d'));
  await cluster.stopNode('d');
  await cluster.pass(REPORT_MS + 1_000);
  const what = 'learner d to catch up and become a voter';
  expect(cluster.node(leader).waiting).toEqual([expect.objectContaining({ what })]);
  expect(lines).toContain(`${leader}: waiting for ${what} for 5 s: it does not respond`);
});

it('a client reports pending calls and silent subscriptions', async () => {
  const { lines, logger } = warnings();
  cluster = await VirtualCluster.start();
  const client = await cluster.connect({ logger });
  const count = new CounterClient(client, 'counter');
  await cluster.during(count.onChanged(() => undefined));
  await cluster.during(count.add(1));
  expect(client.waiting).toEqual([]);
  await cluster.stopNode('a');
  await cluster.stopNode('b');
  const call = count.with({ timeoutMs: 8_000 }).add(1);
  const failed = expect(call).rejects.toThrow();
  await cluster.pass(REPORT_MS + 1_000);
  expect(client.waiting.map(({ what }) => what).toSorted()).toEqual([
    'a leader to deliver events to subscriptions',
    'responses to calls',
  ]);
  expect(lines.join('\n')).toMatch(
    /client: waiting for responses to calls for \d s: 1 pending, the oldest is counter\.add; /,
  );
  await cluster.during(failed);
});

/** Drops messages of more than 50 kB to one address. */
function withoutLargeMessages(to: string, network: Dialer): Dialer {
  return {
    dial: async (address, events, options) => {
      const connection = await network.dial(address, events, options);
      if (address !== to) return connection;
      return {
        get bufferedBytes() {
          return connection.bufferedBytes;
        },
        close: (code, reason) => connection.close(code, reason),
        send: (message) => void (message.length < 50_000 && connection.send(message)),
      };
    },
  };
}

it('a follower drops a confirmed query when its caller has gone, although its entry never arrives', async () => {
  const machines = () => ({ board: new Board() });
  const c = 'host-c:1';
  const dialer = (_: string, network: Dialer): Dialer => withoutLargeMessages(c, network);
  cluster = await VirtualCluster.start({}, { machines, dialer });
  if ((await cluster.leader()) === 'c') await cluster.during(cluster.node('c').transferLeadership('a'));
  const board = new BoardClient(await cluster.connect({}, [cluster.address('a')]), 'board');
  expect(await cluster.during(board.put('x'.repeat(100_000)))).toBe(100_000);

  const pending = () => cluster.node('c').waiting.filter(({ what }) => what.startsWith('queries'));
  const client = await cluster.connect({}, [c]);
  const behind = new BoardClient(client, 'board');
  // After an election timeout, the follower would pass both queries to its leader.
  const late = behind.with({ timeoutMs: 150 }).size();
  const stopping = new AbortController();
  const aborted = behind.with({ timeoutMs: 60_000, signal: stopping.signal }).size();
  const ends = [late, aborted].map((call) => expect(call).rejects.toThrow());
  await cluster.until('both queries wait', () => pending()[0]?.details.startsWith('2 pending'));
  await cluster.until('one query has timed out', () => pending()[0]?.details.startsWith('1 pending'));
  stopping.abort(new Error('stopped'));
  await cluster.pass(100);
  expect(pending()).toEqual([]);
  await cluster.during(Promise.all(ends));
});
