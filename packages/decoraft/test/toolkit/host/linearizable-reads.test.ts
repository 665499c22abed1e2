import { beforeEach, describe, expect, it } from 'vitest';
import { LinearizableReads } from '../../../src/toolkit/host/node/linearizable-reads.js';
import type { ReadProof } from '../../../src/toolkit/raft/index.js';

const LIMIT = 100;
const FIRST = 1_000;

let requested: { readonly context: number; readonly proof: ReadProof }[];
let isLeader: boolean;
let knowsLeader: boolean;
let applied: number;
let reads: LinearizableReads;

beforeEach(() => {
  requested = [];
  isLeader = false;
  knowsLeader = true;
  applied = 10;
  const raft = {
    ownReadIndex: undefined,
    readIndex: (context: number, proof: ReadProof) => {
      if (knowsLeader) requested.push({ context, proof });
      return knowsLeader;
    },
  };
  const node = {
    get isLeader() {
      return isLeader;
    },
    replica: {
      get appliedIndex() {
        return applied;
      },
    },
  };
  const options = { limit: LIMIT, retryTicks: 4, timeoutTicks: 50, firstContext: FIRST };
  reads = new LinearizableReads({ ...options, node, raft, turnSoon: () => undefined });
});

const many = (count: number, proof: ReadProof = 'round'): Promise<unknown> =>
  Promise.all(Array.from({ length: count }, () => reads.linearize(proof)));

const getErrorCode = (work: Promise<unknown>): Promise<unknown> =>
  work.then(
    () => 'read',
    (error: { code: string }) => error.code,
  );

describe('reads of a follower', () => {
  it('of one turn share one request', async () => {
    const done = many(50);
    reads.flush();
    expect(requested).toEqual([{ context: FIRST + 1, proof: 'round' }]);
    reads.confirm([{ context: FIRST + 1, index: 10 as never }]);
    await done;
  });

  it('that arrive while a request is in flight share the next one', async () => {
    const first = many(3);
    reads.flush();
    const next = many(30);
    reads.flush();
    void many(30).catch(() => undefined);
    reads.flush();
    expect(requested).toHaveLength(1);
    reads.confirm([{ context: FIRST + 1, index: 10 as never }]);
    await first;
    reads.flush();
    expect(requested).toHaveLength(2);
    reads.confirm([{ context: FIRST + 2, index: 10 as never }]);
    await next;
  });

  it('repeat an unanswered request, and either response counts', async () => {
    const done = many(2);
    reads.flush();
    for (let tick = 0; tick < 8; tick++) reads.tick();
    expect(requested.map(({ context }) => context)).toEqual([FIRST + 1, FIRST + 2, FIRST + 3]);
    reads.confirm([{ context: FIRST + 2, index: 10 as never }]);
    await done;
    for (let tick = 0; tick < 8; tick++) reads.tick();
    expect(requested).toHaveLength(3);
  });

  it('fail after a timeout', async () => {
    const done = getErrorCode(many(1));
    reads.flush();
    for (let tick = 0; tick < 50; tick++) reads.tick();
    expect(await done).toBe('NoLeader');
  });

  it('fail immediately if no leader is known', async () => {
    knowsLeader = false;
    const done = getErrorCode(many(1));
    reads.flush();
    expect(await done).toBe('NoLeader');
  });

  it('with and without a lease use separate requests', () => {
    for (const proof of ['round', 'lease', 'round', 'lease'] as const) void reads.linearize(proof);
    reads.flush();
    expect(requested.map(({ proof }) => proof)).toEqual(['round', 'lease']);
  });

  it('ignore responses to an earlier run of the server', async () => {
    const done = getErrorCode(many(1));
    reads.flush();
    reads.confirm([{ context: 1, index: 3 as never }]);
    reads.close({ code: 'still waiting' } as never);
    expect(await done).toBe('still waiting');
  });
});

describe('reads of a leader', () => {
  it('go to the core immediately, which groups them into rounds', () => {
    isLeader = true;
    for (let turn = 0; turn < 3; turn++) {
      void many(10);
      reads.flush();
    }
    for (let tick = 0; tick < 8; tick++) reads.tick();
    expect(requested).toHaveLength(3);
  });
});

describe('a confirmed read', () => {
  it('waits until its index has been applied', async () => {
    let isDone = false;
    const done = reads.linearize('round').then(() => (isDone = true));
    reads.flush();
    reads.confirm([{ context: FIRST + 1, index: 12 as never }]);
    await new Promise((resolve) => setImmediate(resolve));
    applied = 11;
    reads.advance(11);
    await new Promise((resolve) => setImmediate(resolve));
    expect(isDone).toBe(false);
    applied = 12;
    reads.advance(12);
    await done;
  });
});

describe('the number of pending reads', () => {
  it('is limited, and falls however they end', async () => {
    for (let round = 0; round < 3; round++) {
      const waiting = getErrorCode(many(LIMIT));
      expect(await getErrorCode(reads.linearize('round'))).toBe('Overloaded');
      reads.flush();
      reads.abandon();
      expect(await waiting).toBe('NotLeader');
    }
  });

  it('is 0 after the node was closed', async () => {
    reads.close({ code: 'Unavailable' } as never);
    expect(await getErrorCode(reads.linearize('round'))).toBe('Unavailable');
    expect(await getErrorCode(reads.waitApplied(99))).toBe('Unavailable');
  });
});
