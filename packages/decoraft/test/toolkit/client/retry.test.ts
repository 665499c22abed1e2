import { beforeEach, describe, expect, it } from 'vitest';
import {
  DecoraftError,
  type ErrorCode,
  seededRandom,
  sleep,
  VirtualClock,
} from '../../../src/toolkit/base/index.js';
import type { CallOptions } from '../../../src/toolkit/client/connection/options.js';
import { retryCall, type RetryAttempt } from '../../../src/toolkit/client/connection/retry.js';

let clock: VirtualClock;
let closing: AbortController;

beforeEach(() => {
  clock = new VirtualClock();
  closing = new AbortController();
});

/** Runs a call whose attempts fail with the given errors and then succeed; advances the clock meanwhile. */
async function run(errors: readonly Error[], options: CallOptions = {}): Promise<string> {
  let attempts = 0;
  const settled = new AbortController();
  const ports = { clock, random: seededRandom(1), closed: closing.signal };
  const attempt = (): Promise<string> => {
    const error = errors[Math.min(attempts++, errors.length)];
    return error ? Promise.reject(error) : Promise.resolve(`succeeded at attempt ${attempts}`);
  };
  const call = retryCall(ports, options, attempt, ({ kind, lastError, mayHaveHappened }) =>
    kind === 'failed' && !mayHaveHappened
      ? lastError
      : new DecoraftError(mayHaveHappened ? 'Indeterminate' : 'Unavailable', kind),
  ).catch((error: unknown) => (error instanceof DecoraftError ? error.code : 'aborted'));
  void call.finally(() => settled.abort());
  while (!settled.signal.aborted) {
    clock.advance(10);
    await new Promise((resolve) => setImmediate(resolve));
  }
  return call;
}

const error = (code: ErrorCode, data?: unknown): DecoraftError =>
  new DecoraftError(code, 'x', { data, mayHaveHappened: true });
const forever = (thrown: Error): readonly Error[] => Array.from({ length: 100_000 }, () => thrown);

describe('a call', () => {
  it.each<ErrorCode>(['NotLeader', 'NoLeader', 'Behind', 'Unavailable', 'Overloaded'])(
    'is retried after %s',
    async (code) => {
      expect(await run([error(code), error(code)])).toBe('succeeded at attempt 3');
    },
  );

  it.each<ErrorCode>(['InvalidArgument', 'CommandRejected', 'SessionExpired', 'Internal', 'NotFound'])(
    'is not retried after %s',
    async (code) => {
      expect(await run([error(code)])).toBe(code);
    },
  );

  it('that never reached a log fails with Unavailable', async () => {
    expect(await run(forever(error('NoLeader', { appended: false })), { timeoutMs: 500 })).toBe(
      'Unavailable',
    );
    expect(
      await run(forever(new DecoraftError('Unavailable', 'x', { mayHaveHappened: false })), {
        timeoutMs: 500,
      }),
    ).toBe('Unavailable');
  });

  it('fails with Indeterminate if an attempt may have reached a log', async () => {
    const unsent = forever(error('NoLeader', { appended: false }));
    const lost = new DecoraftError('Unavailable', 'x', { mayHaveHappened: true });
    expect(await run([lost, ...unsent], { timeoutMs: 500 })).toBe('Indeterminate');
    expect(await run([error('NotLeader', { appended: true }), ...unsent], { timeoutMs: 500 })).toBe(
      'Indeterminate',
    );
  });

  it('fails with Indeterminate even if the attempt after that is rejected', async () => {
    const lost = new DecoraftError('Unavailable', 'x', { mayHaveHappened: true });
    expect(await run([lost, error('Unimplemented')])).toBe('Indeterminate');
    const unsent = new DecoraftError('Unavailable', 'x', { mayHaveHappened: false });
    expect(await run([unsent, error('Unimplemented')])).toBe('Unimplemented');
  });

  it('reports the earlier error, not the timeout of a very short last attempt', async () => {
    const ports = { clock, random: seededRandom(1), closed: closing.signal };
    const getReason = async (timeoutMs: number): Promise<string | undefined> => {
      const attempt = async (current: RetryAttempt): Promise<never> => {
        if (current.number < 3) throw new DecoraftError('NoLeader', 'the disk of the leader is full');
        await sleep(clock, current.timeoutMs);
        throw new DecoraftError('DeadlineExceeded', 'no answer came in time', { mayHaveHappened: true });
      };
      let reason: string | undefined;
      const call = retryCall(ports, { timeoutMs }, attempt, ({ lastError }) => {
        reason = lastError?.message;
        return new DecoraftError('Unavailable', 'late');
      }).catch(() => undefined);
      const settled = new AbortController();
      void call.finally(() => settled.abort());
      while (!settled.signal.aborted) {
        clock.advance(10);
        await new Promise((resolve) => setImmediate(resolve));
      }
      return reason;
    };
    expect(await getReason(400)).toContain('the disk of the leader is full');
    expect(await getReason(2_000)).toContain('no answer came in time');
  });

  it('ends when its signal aborts or the cluster is closed', async () => {
    const controller = new AbortController();
    clock.after(200, () => controller.abort());
    expect(await run(forever(error('NoLeader')), { signal: controller.signal })).toBe('aborted');
    closing.abort();
    expect(await run(forever(error('NoLeader', { appended: false })))).toBe('Unavailable');
  });

  it('is retried after an overload with the delay that the node requested, not earlier', async () => {
    const refusal = error('Overloaded', { appended: false, retryAfterMs: 1_000 });
    expect(await run([refusal])).toBe('succeeded at attempt 2');
    expect(clock.monotonicMs()).toBeGreaterThanOrEqual(500);
    expect(clock.monotonicMs()).toBeLessThan(1_600);
  });

  it('fails at once if the overload outlasts its deadline and it cannot have been applied', async () => {
    const refusal = error('Overloaded', { appended: false, retryAfterMs: 1_000 });
    expect(await run(forever(refusal), { timeoutMs: 900 })).toBe('Unavailable');
    expect(clock.monotonicMs()).toBeLessThan(50);
    const lost = new DecoraftError('Unavailable', 'x', { mayHaveHappened: true });
    expect(await run([lost, ...forever(refusal)], { timeoutMs: 900 })).toBe('Indeterminate');
    expect(clock.monotonicMs()).toBeGreaterThanOrEqual(900);
  });
});
