import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ActiveReplica } from '../../../../../test/support/active-replica.js';
import { scaled } from '../../../../../test/support/seeds.js';
import { concatBytes, seededRandom } from '../../../src/toolkit/base/index.js';
import type { Proposal, SessionId } from '../../../src/toolkit/protocol/index.js';
import {
  cmd,
  defineOperations,
  type Replica,
  StateMachine,
} from '../../../src/toolkit/state-machine/index.js';
import { decodeState, StateDecoder } from '../../../src/toolkit/state-machine/fields/decoder.js';
import { encodeState, StateEncoder } from '../../../src/toolkit/state-machine/fields/encoder.js';
import { call, createTable, jsonCodec } from './fixtures.js';
import { graph, isSameGraph } from './graphs.js';
import { applyTo } from './ledger.js';

/**
 * Walks from `root` to a random object, and changes it in a random way. May throw, as for a frozen object.
 */
function changeAtRandom(root: object, seed: number, beforeChange?: (target: object) => void): void {
  const random = seededRandom(seed);
  const pick = <Item>(items: readonly Item[]): Item | undefined => items[Math.floor(random() * items.length)];
  let target = root;
  while (random() < 0.8) {
    const parts: unknown[] =
      target instanceof Map || target instanceof Set
        ? [...target.keys(), ...target.values()]
        : Object.values(target);
    target = pick(parts.filter((part) => typeof part === 'object' && part !== null)) ?? target;
  }
  const value = pick([seed, { created: root }, [seed]]);
  beforeChange?.(target);
  pick(listChanges(target, value))?.();
}

function listChanges(target: object, value: unknown): readonly (() => unknown)[] {
  if (target instanceof Date) return [() => target.setTime(7)];
  if (target instanceof ArrayBuffer) return [() => new Uint8Array(target).fill(7)];
  if (ArrayBuffer.isView(target)) return [() => new Uint8Array(target.buffer).fill(7)];
  if (target instanceof Map || target instanceof Set) {
    const keys = [...target.keys()];
    const add = (key: unknown): unknown => (target instanceof Map ? target.set(key, value) : target.add(key));
    return [() => add(value), () => add(keys.at(-1)), () => target.delete(keys.at(-1)), () => target.clear()];
  }
  const properties = target as Record<string, unknown>;
  const last = Object.keys(target).at(-1) ?? 'a';
  const common = [
    () => (properties[last] = value),
    () => (properties['new'] = value),
    () => delete properties[last],
    () => Object.freeze(target),
  ];
  return Array.isArray(target) ? [...common, () => target.push(value), () => target.shift()] : common;
}

function split(bytes: Uint8Array, length: number): readonly Uint8Array[] {
  return Array.from({ length: Math.ceil(bytes.length / length) }, (_, at) =>
    bytes.subarray(at * length, (at + 1) * length),
  );
}

it(
  'an encoder writes the old state although preserved objects change between its pieces',
  { tags: 'sampled' },
  async () => {
    await fc.assert(
      fc.property(graph, fc.integer({ min: 1, max: 40 }), fc.nat(), (shape, pieceBytes, seed) => {
        const state = decodeState(encodeState({ shape }, 'state')) as object;
        const expected = encodeState(state, 'state');
        const encoder = new StateEncoder(state, 'state');
        const pieces: Uint8Array[] = [];
        for (let piece = encoder.next(pieceBytes); piece; piece = encoder.next(pieceBytes)) {
          try {
            changeAtRandom(state, seed + pieces.push(piece), (target) => encoder.preserve(target));
          } catch (thrown) {
            if (!(thrown instanceof TypeError)) throw thrown;
          }
        }
        expect(concatBytes(pieces)).toEqual(expected);
      }),
      { numRuns: scaled(500) },
    );
  },
);

describe('a view of a machine', () => {
  class Changing extends StateMachine {
    state: object = {};
    @cmd change(seed: number): void {
      changeAtRandom(this.state, seed);
      if (seed % 5 === 0) throw new Error('rolled back, if the machine is transactional');
    }
  }

  class Unobserved extends Changing {
    static readonly $withoutRollback = true;
  }

  class Shallow extends Changing {
    static readonly $withoutRollback = true;
    records = new Map<number, object>();
    protected $shallowCollections(): Iterable<object> {
      return [this.records];
    }
  }

  const table = createTable('Changing', { change: ['cmd', { kind: 'number' }] });
  for (const machine of [Changing, Unobserved, Shallow]) defineOperations(machine, table);

  function start(machine: Changing): { replica: Replica; change: (seed: number) => void } {
    const replica = new ActiveReplica(jsonCodec);
    replica.register('things', machine);
    const log: Proposal[] = [{ kind: 'open-session', timeoutMs: 5_000 }];
    applyTo(replica, log, 0);
    const change = (seed: number): void => {
      const origin = { session: 1 as SessionId, sequence: log.length, acknowledged: 0 };
      applyTo(
        replica,
        log,
        log.push({ kind: 'command', origin, calls: [call('things', 'change', seed)] }) - 1,
      );
    };
    return { replica, change };
  }

  it.each([Changing, Unobserved])(
    'is not changed by any command of $name',
    { tags: 'sampled' },
    async (Machine) => {
      await fc.assert(
        fc.property(graph, fc.array(fc.nat(), { maxLength: 8 }), (shape, seeds) => {
          const machine = new Machine();
          const { change, replica } = start(machine);
          machine.state = decodeState(encodeState({ shape }, 'state')) as object;
          const [expected, view] = [replica.snapshot(), replica.view()];
          for (const seed of seeds) change(seed);
          expect(concatBytes([...view.chunksNow()])).toEqual(expected);
        }),
        { numRuns: scaled(200) },
      );
    },
  );

  it.each([
    ['that is transactional do not wait for it', Changing, 0, 0],
    ['with shallow collections wait for a copy', Shallow, 0, 1],
    ['with invisible changes wait until it is encoded', Unobserved, 10, Infinity],
  ])('commands of a machine %s', async (_, Machine, minTurns, maxTurns) => {
    const machine = new Machine();
    const { change, replica } = start(machine);
    const records = new Map(Array.from({ length: 50_000 }, (_record, id) => [id, { id }]));
    Object.assign(machine, { records });
    const [expected, view] = [replica.snapshot(), replica.view()];
    let turns = 0;
    await replica.settleViews(async () => void (turns += 1));
    expect(turns).toBeGreaterThanOrEqual(minTurns);
    expect(turns).toBeLessThanOrEqual(maxTurns);
    change(1);
    if (Machine !== Changing) records.clear();
    expect(Buffer.compare(concatBytes([...view.chunksNow()]), expected)).toBe(0);
  });
});

describe('bytes that arrive in pieces of any size', () => {
  const lengths = fc.integer({ min: 1, max: 50 });

  it('decode to the same state', { tags: 'sampled' }, async () => {
    await fc.assert(
      fc.property(graph, lengths, (state, length) => {
        const [decoder, checker] = [new StateDecoder(), new StateDecoder(true)];
        for (const piece of split(encodeState(state, 'state'), length))
          for (const each of [decoder, checker]) each.push(piece);
        checker.end();
        expect(isSameGraph(decoder.end(), state)).toBe(true);
      }),
      { numRuns: scaled(500) },
    );
  });

  it('fail a check if they refer to a missing object', () => {
    const shared = {};
    const bytes = encodeState([...Array.from({ length: 100 }, () => ({})), shared, shared], 'state');
    // The reference to object 101 precedes the empty contents of 101 objects.
    bytes[bytes.length - 4 * 102] = 102;
    expect(() => new StateDecoder(true).end(bytes)).toThrow('reference to a missing object 102');
  });
});
