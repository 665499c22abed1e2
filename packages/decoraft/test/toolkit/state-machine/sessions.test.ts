import * as fc from 'fast-check';
import { beforeEach, describe, expect, it } from 'vitest';
import type { DecoraftError } from '../../../src/toolkit/base/index.js';
import type { Outcome, RequestId, SessionId } from '../../../src/toolkit/protocol/index.js';
import {
  AgreedLimits,
  type Session,
  Sessions,
} from '../../../src/toolkit/state-machine/sessions/sessions.js';
import { FIRST_SEMANTICS } from '../../../src/toolkit/state-machine/semantics/versions.js';

const id = 1 as SessionId;
const VALUE: Outcome = { kind: 'value', value: Uint8Array.of(1, 2, 3) };

let limits: AgreedLimits;
let sessions: Sessions;
let applied: number[];

beforeEach(() => {
  limits = new AgreedLimits();
  sessions = new Sessions({ limits, semantics: FIRST_SEMANTICS });
  applied = [];
});

function open(): Session {
  return sessions.open(id, { kind: 'open-session', timeoutMs: 5_000 });
}

/** Sends a request. Returns `applied`, `repeated` for a cached reply, or the error code. */
function send(sequence: number, acknowledged = 0): string {
  const before = applied.length;
  const origin: RequestId = { session: id, sequence, acknowledged };
  try {
    sessions.once(origin, () => {
      applied.push(sequence);
      return { index: applied.length, term: 1, outcome: VALUE };
    });
  } catch (thrown) {
    return (thrown as DecoraftError).code;
  }
  return applied.length > before ? 'applied' : 'repeated';
}

describe('a request of a session', () => {
  it('is applied in sequence order, and rejected while an earlier one is missing', () => {
    open();
    expect([send(2), send(1), send(3), send(2), send(3)]).toEqual([
      'Unavailable',
      'applied',
      'Unavailable',
      'applied',
      'applied',
    ]);
    expect(applied).toEqual([1, 2, 3]);
  });

  it('is rejected as not applied, so that it is retried', () => {
    open();
    const refused = (): unknown =>
      sessions.once({ session: id, sequence: 2, acknowledged: 0 }, () => expect.fail());
    expect(refused).toThrow(
      expect.objectContaining({ code: 'Unavailable', data: { appended: false, outOfOrder: true } }),
    );
  });

  it('continues after a cancelled one, which is rejected if it arrives late', () => {
    open();
    expect([send(1), send(3, 1), send(3, 2), send(2, 1)]).toEqual([
      'applied',
      'Unavailable',
      'applied',
      'InvalidArgument',
    ]);
    expect(applied).toEqual([1, 3]);
  });

  it('is applied once and in order, whatever is lost, duplicated, reordered or cancelled', async () => {
    const delivery = fc.record({ sequence: fc.integer({ min: 1, max: 8 }), settled: fc.nat(8) });
    await fc.assert(
      fc.property(fc.array(delivery, { maxLength: 80 }), (deliveries) => {
        limits = new AgreedLimits();
        sessions = new Sessions({ limits, semantics: FIRST_SEMANTICS });
        applied = [];
        open();
        let [acknowledged, given] = [0, new Set<number>()];
        for (const { sequence, settled } of deliveries) {
          // A client never acknowledges beyond the request itself.
          const acknowledgedNow = Math.min(settled, sequence - 1);
          const before = Math.max(acknowledged, acknowledgedNow);
          const last = Math.max(0, ...applied);
          const isNext = sequence - 1 <= Math.max(last, before);
          const expected =
            given.has(sequence) && sequence > before
              ? 'repeated'
              : sequence <= before
                ? 'InvalidArgument'
                : isNext
                  ? 'applied'
                  : 'Unavailable';
          expect(send(sequence, acknowledgedNow)).toBe(expected);
          acknowledged = before;
          if (expected === 'applied') given = new Set([...given, sequence]);
        }
        expect(applied).toEqual([...new Set(applied)].toSorted((left, right) => left - right));
      }),
      { numRuns: 500 },
    );
  });
});

describe('a group with limits', () => {
  it('rejects a session above the limit, and accepts it after another has ended', () => {
    limits.configure({ kind: 'configure', onlyFirst: false, limits: { sessions: 1 } });
    open();
    const second = 2 as SessionId;
    const opening = (): Session => sessions.open(second, { kind: 'open-session', timeoutMs: 1 });
    expect(opening).toThrow('Overloaded: the group has reached its limit of 1 sessions');
    sessions.end(id);
    sessions.removeEnded(sessions.firstEnded!.id);
    expect(opening().id).toBe(second);
  });

  it.each([
    ['replies', { cachedReplies: 2 }],
    ['bytes of replies', { cachedReplyBytes: 2 * 3 }],
  ])(
    'rejects a command while too many %s are unacknowledged, and accepts it after an acknowledgement',
    (_, given) => {
      limits.configure({ kind: 'configure', onlyFirst: false, limits: given });
      open();
      expect([send(1), send(2), send(3), send(2), send(3, 1), send(4, 1)]).toEqual([
        'applied',
        'applied',
        'Overloaded',
        'repeated',
        'applied',
        'Overloaded',
      ]);
      expect(sessions.get(id)?.replyBytes).toBe(6);
    },
  );

  it('ignores the startup options of a server once limits are set', () => {
    limits.configure({ kind: 'configure', onlyFirst: true, limits: { sessions: 7 } });
    limits.configure({ kind: 'configure', onlyFirst: true, limits: { sessions: 8, timers: 9 } });
    expect(limits.agreed).toEqual({ sessions: 7 });
    limits.configure({ kind: 'configure', onlyFirst: false, limits: { timers: 9 } });
    expect(limits.current).toMatchObject({ sessions: 7, timers: 9, cachedReplies: 16_384 });
  });
});
