import { beforeEach, describe, expect, it } from 'vitest';
import { SessionSequencer } from '../../../src/toolkit/host/services/session-sequencer.js';
import type { RequestId, SessionId } from '../../../src/toolkit/protocol/index.js';

const bytes = new Uint8Array(0);
const at = (sequence: number, acknowledged = 0, session = 7): RequestId => ({
  session: session as SessionId,
  sequence,
  acknowledged,
});

let turns: SessionSequencer;
let appended: PromiseWithResolvers<Uint8Array>[];

beforeEach(() => {
  turns = new SessionSequencer();
  appended = [];
});

/** Sends a command of a session without applied commands. @returns Whether it was appended. */
function submit(origin: RequestId, lastApplied = 0): boolean {
  const before = appended.length;
  const append = (): Promise<Uint8Array> => {
    const deferred = Promise.withResolvers<Uint8Array>();
    appended.push(deferred);
    return deferred.promise;
  };
  try {
    turns.take(origin, lastApplied, append).catch(() => undefined);
  } catch (thrown) {
    expect(thrown).toMatchObject({ code: 'Unavailable', data: { appended: false, outOfOrder: true } });
  }
  return appended.length > before;
}

const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe('a leader appends', () => {
  it('consecutive commands of a session before any of them is applied', () => {
    expect([1, 2, 3].map((sequence) => submit(at(sequence)))).toEqual([true, true, true]);
  });

  it('no command after a missing one', () => {
    expect([1, 3, 4, 2, 3, 4].map((sequence) => submit(at(sequence)))).toEqual([
      true,
      false,
      false,
      true,
      true,
      true,
    ]);
  });

  it('a repeated command again', () => {
    expect([1, 2, 1, 2, 1].map((sequence) => submit(at(sequence)))).toEqual([true, true, true, true, true]);
  });

  it('commands after an applied or acknowledged one', () => {
    expect([submit(at(6), 5), submit(at(9, 8), 5), submit(at(20, 8), 5)]).toEqual([true, true, false]);
  });

  it('the commands of each session in their own order', () => {
    expect([submit(at(1)), submit(at(2, 0, 8)), submit(at(1, 0, 8))]).toEqual([true, false, true]);
  });

  it('a failed command again, and no later one before it', async () => {
    for (const sequence of [1, 2, 3]) submit(at(sequence));
    appended[1]?.reject(new Error('lost'));
    await settled();
    expect([submit(at(3)), submit(at(4)), submit(at(2)), submit(at(3))]).toEqual([false, false, true, true]);
  });

  it('from the last applied command on after a change of leadership', () => {
    for (const sequence of [1, 2, 3]) submit(at(sequence));
    turns.forgetAll();
    expect([submit(at(4), 1), submit(at(2), 1)]).toEqual([false, true]);
  });

  it('and drops the state of applied commands', async () => {
    for (const sequence of [1, 2]) submit(at(sequence));
    for (const { resolve } of appended) resolve(bytes);
    await settled();
    expect(submit(at(3), 0)).toBe(false);
    expect(submit(at(3), 2)).toBe(true);
  });
});
