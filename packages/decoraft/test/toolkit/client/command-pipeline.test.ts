import * as fc from 'fast-check';
import { beforeEach, describe, expect, it } from 'vitest';
import { DecoraftError, seededRandom, VirtualClock } from '../../../src/toolkit/base/index.js';
import { CommandExecutor } from '../../../src/toolkit/client/commands/command-executor.js';
import { KnownContracts } from '../../../src/toolkit/client/connection/contracts.js';
import { DEFAULT_WINDOW } from '../../../src/toolkit/client/commands/in-flight-window.js';
import { LeaseReview } from '../../../src/toolkit/client/commands/lease-review.js';
import { LastSeenIndex } from '../../../src/toolkit/client/connection/last-seen-index.js';
import type { CallOptions } from '../../../src/toolkit/client/connection/options.js';
import { LossyGroup } from './support/lossy-group.js';

interface End {
  readonly name: string;
  /** The position among all applied commands, an error code, or `cancelled`. */
  readonly end: number | string;
  readonly mayHaveHappened: boolean;
}

let clock: VirtualClock;
let closing: AbortController;
let group: LossyGroup;
let commands: CommandExecutor;
const inFlight = new Set<string>();

function prepare(seed: number): void {
  const random = seededRandom(seed);
  clock = new VirtualClock();
  closing = new AbortController();
  group = new LossyGroup(clock, random);
  inFlight.clear();
  commands = new CommandExecutor({
    nodes: group.nodes,
    service: 1,
    ports: { clock, random, closed: closing.signal },
    seen: new LastSeenIndex(1),
    ended: new AbortController().signal,
    verifyCluster: async () => undefined,
    contracts: new KnownContracts(),
    sessionTimeoutMs: 5_000,
    window: DEFAULT_WINDOW,
    root: undefined,
    // This client has no heartbeats, so it must never wait for one.
    review: new LeaseReview({
      isIdle: () => false,
      isFenced: () => false,
      sendHeartbeat: () => undefined,
      mayHold: async () => true,
    }),
    router: { find: () => commands, follow: () => undefined },
    confirmNode: async () => undefined,
    waitForRanges: async () => undefined,
  });
}

beforeEach(() => prepare(1));

async function issue(name: string, options: CallOptions = { timeoutMs: 60_000 }): Promise<End> {
  inFlight.add(name);
  try {
    const call = { machine: 'm', operation: 1, name: 'add', args: [name] };
    const end = await new Promise((resolve, reject) => commands.command(call, options, { resolve, reject }));
    return { name, end: Number(end), mayHaveHappened: true };
  } catch (thrown) {
    if (!(thrown instanceof DecoraftError)) return { name, end: 'cancelled', mayHaveHappened: true };
    return { name, end: thrown.code, mayHaveHappened: thrown.mayHaveHappened };
  } finally {
    inFlight.delete(name);
  }
}

const names = (count: number): readonly string[] => Array.from({ length: count }, (_, at) => `${at}`);

async function pass(durationMs: number, stepMs = 5): Promise<void> {
  for (let passed = 0; passed < durationMs; passed += stepMs) {
    await new Promise((resolve) => setImmediate(resolve));
    clock.advance(stepMs);
  }
}

async function collectAll<Result>(work: readonly Promise<Result>[]): Promise<readonly Result[]> {
  while (inFlight.size > 0) await pass(50);
  return Promise.all(work);
}

/** Checks that commands were applied in call order, at most once, and as their callers were informed. */
function checkOutcomes(ends: readonly End[]): void {
  const order = group.applied.map(Number);
  expect(order).toEqual([...new Set(order)].toSorted((left, right) => left - right));
  for (const { end, mayHaveHappened, name } of ends) {
    if (typeof end === 'number') expect(group.applied[end - 1]).toBe(name);
    if (!mayHaveHappened) expect(group.applied).not.toContain(name);
  }
}

describe('commands in flight together, whatever the network does', () => {
  it('are applied in call order, exactly once, and match their reported outcomes', async () => {
    const world = { seed: fc.nat(), trouble: fc.constantFrom(0.1, 0.4, 0.8), expires: fc.boolean() };
    await fc.assert(
      fc.property(fc.record(world), async ({ expires, seed, trouble }) => {
        prepare(seed);
        const random = seededRandom(seed + 1);
        group.faultRate = trouble;
        const ends: Promise<End>[] = [];
        for (const name of names(60)) {
          const controller = new AbortController();
          const { signal } = controller;
          const timeoutMs = random() < 0.2 ? 50 + random() * 3_000 : 60_000;
          ends.push(issue(name, random() < 0.2 ? { timeoutMs, signal } : { timeoutMs }));
          if (random() < 0.2) clock.after(random() * 300, () => controller.abort(new Error('enough')));
          if (random() < 0.3) await pass(random() * 100);
          if (expires && random() < 0.03) group.expire();
        }
        await pass(2_000);
        group.faultRate = 0;
        checkOutcomes(await collectAll(ends));
      }),
      { numRuns: 60 },
    );
  });

  it('all succeed if the network recovers before their deadlines', async () => {
    for (let seed = 0; seed < 20; seed++) {
      prepare(seed);
      group.faultRate = 0.5;
      const ends = names(120).map((name) => issue(name, { timeoutMs: 600_000 }));
      await pass(5_000);
      group.faultRate = 0;
      expect((await collectAll(ends)).map(({ end }) => end)).toEqual(names(120).map((_, at) => at + 1));
      expect(group.applied).toEqual(names(120));
    }
  });
});

describe('without network failures', () => {
  it('each command is sent once', async () => {
    const ends = await collectAll(names(3_000).map((name) => issue(name)));
    expect(ends.map(({ end }) => end)).toEqual(names(3_000).map((_, at) => at + 1));
    expect(group.received).toBe(3_000);
  });

  it('no session is opened before the first command', async () => {
    await pass(10_000);
    expect(group.sessions.size).toBe(0);
    await collectAll([issue('0')]);
    expect(group.sessions.size).toBe(1);
  });
});

describe('a session with a low limit of unacknowledged replies', () => {
  it('receives few more commands than it accepts', async () => {
    group.repliesLimit = 4;
    const ends = await collectAll(names(500).map((name) => issue(name)));
    expect(ends.map(({ end }) => end)).toEqual(names(500).map((_, at) => at + 1));
    expect(group.received).toBeLessThan(8 * 500);
  });
});

it('a command acknowledges the replies up to the first missing one', async () => {
  await collectAll(names(3).map((name) => issue(name)));
  group.requestsToLose = 1;
  const lost = issue('3');
  await pass(10);
  await collectAll([lost, issue('4')]);
  expect([...group.sessions.values()]).toMatchObject([{ last: 5, acknowledged: 3 }]);
});

it('commands after a cancelled one are not resent in vain while an earlier one is unanswered', async () => {
  await collectAll([issue('0')]);
  const controller = new AbortController();
  group.requestsToLose = 2;
  const lost = issue('1');
  const given = issue('2', { timeoutMs: 60_000, signal: controller.signal });
  const later = names(50).map((name) => issue(`${3 + Number(name)}`));
  controller.abort(new Error('enough'));
  const ends = await collectAll([lost, given, ...later]);
  checkOutcomes(ends);
  expect(ends.map(({ end }) => end)).toEqual([2, 'cancelled', ...names(50).map((_, at) => 3 + at)]);
  expect(group.received).toBeLessThan(5 * 50);
});

describe('when the connection to the cluster is closed', () => {
  it('queued and later commands reject at once', async () => {
    group.faultRate = 1;
    const ends = names(3).map((name) => issue(name));
    await pass(100);
    closing.abort();
    const late = issue('3');
    await pass(10_000);
    expect(inFlight.size).toBe(0);
    checkOutcomes(await Promise.all([...ends, late]));
    expect((await late).end).toBe('Unavailable');
  });
});

it('rejects a command that cannot be encoded, and continues with the next one', async () => {
  const call = { machine: 'm', operation: 1n as unknown as number, name: 'add', args: ['broken'] };
  const broken = new Promise((resolve, reject) => commands.command(call, {}, { resolve, reject }));
  const failure = broken.catch((thrown: unknown) => thrown);
  await pass(1_000);
  expect(await failure).toBeInstanceOf(DecoraftError);
  const [next] = await collectAll([issue('next')]);
  expect(next?.end).toBeTypeOf('number');
});

it('an invalid command is not indeterminate if its second attempt overtakes the first', async () => {
  await collectAll([issue('0')]);
  const invalidAfter = (afterMs: number) => ({ code: 'InvalidArgument', afterMs }) as const;
  group.refusals.push({ code: 'NoLeader', afterMs: 100 }, invalidAfter(1_000), invalidAfter(1));
  const first = issue('1');
  await pass(20);
  const ends = await collectAll([first, issue('2')]);
  expect(ends.map(({ end }) => end)).toEqual(['InvalidArgument', 'InvalidArgument']);
});
