import { cmd, event, qry, StateMachine, sub } from 'decoraft';
import type { Unsubscribe } from 'decoraft/client';
import { getErrorMessage, hasCode } from 'decoraft/internal/base';
import { defineOperations } from 'decoraft/internal/state-machine';
import { choose, integerBetween, isExpected } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { call, check, type Feature, sum } from '../feature.js';

const SHELVES = ['__proto__', 'constructor', 'a/b', '0'];
/** Values that a well-typed command can compute. */
const LEAVES: readonly (() => unknown)[] = [
  () => -0,
  () => Number.NaN,
  () => undefined,
  () => 2n ** 70n,
  () => '😀'.slice(0, 1),
  () => new Date(Number.NaN),
  () => new Date(-1),
  () => ({}).constructor,
  () => JSON.parse('{"__proto__":1}') as unknown,
  () => new Map([[{}, new Set([-0])]]),
  () => new Float64Array(1),
  () => new Uint8Array(8).subarray(3),
  () => Object.assign([], { 2: 1 }),
  () => /a/.exec('a'),
  () => new RangeError('odd'),
];
/** Mostly around the limits of nesting. */
const DEPTHS = [0, 0, 0, 0, 1, 1, 62, 63, 64, 253, 254, 255, 256, 257];
/** The state has no limit of nesting, but the query that reads it has. */
const STATE_DEPTHS = DEPTHS.filter((depth) => depth < 254);
const WAYS = ['state', 'message', 'timer', 'event', 'result'];

const createValue = (leaf: number, depth: number): unknown =>
  depth === 0 ? LEAVES[leaf]!() : [createValue(leaf, depth - 1)];

class Shelf extends StateMachine {
  private value: unknown = null;
  /** Values that this shelf has sent, less those that it has received. */
  private owed = 0;

  @sub onValue = event<() => unknown>();

  @cmd compute(way: string, to: string, leaf: number, depth: number): unknown {
    return this.pass(way, to, createValue(leaf, depth));
  }

  @cmd pass(way: string, to: string, value: unknown): unknown {
    if (way === 'message' || way === 'timer') this.owed += 1;
    if (way === 'message') this.send(Shelf, 'shelves', to).receive(value);
    if (way === 'timer') this.schedule(10, 'receive', value);
    if (way === 'state') this.value = value;
    if (way === 'event') this.onValue().notify(value);
    return way === 'result' ? value : null;
  }

  @cmd receive(_value: unknown): void {
    this.owed -= 1;
  }

  @qry get(): unknown {
    return this.value;
  }

  @qry countOwed(): number {
    return this.owed;
  }
}

defineOperations(
  Shelf,
  `
machine Shelf
sub onValue(): unknown
cmd compute(way: string, to: string, leaf: number, depth: number): unknown
cmd pass(way: string, to: string, value: unknown): unknown
cmd receive(value: unknown): void
qry get(): unknown
qry countOwed(): number
`,
);

/** A command may refuse an odd value. If it does not, every later stage must take that value. */
export const oddValues: Feature = {
  name: 'odd-values',
  needs: ['entities'],
  create({ note, random: draw }) {
    const leaves = Array.from({ length: 3 }, () => integerBetween(draw, 0, LEAVES.length));
    return {
      machines: { shelves: () => entities(Shelf) },
      use({ client, random }) {
        const shelf = call(client, 'shelves', choose(random, SHELVES));
        let subscription: Unsubscribe | undefined;
        return {
          async round() {
            subscription ??= await shelf.listen('onValue', () => note());
            const [way, to] = [choose(random, WAYS), choose(random, SHELVES)];
            const [leaf, depth] = [
              choose(random, leaves),
              choose(random, way === 'state' ? STATE_DEPTHS : DEPTHS),
            ];
            try {
              if (random() < 0.7) await shelf.run('compute', way, to, leaf, depth);
              else await shelf.run('pass', way, to, createValue(leaf, depth));
              note();
            } catch (thrown) {
              if (!hasCode(thrown, 'InvalidArgument') && !hasCode(thrown, 'CommandRejected')) throw thrown;
            }
            if (way === 'state') await shelf.read('get').catch(assertPassed);
          },
          verify() {
            if (subscription?.status.kind === 'ended') assertPassed(subscription.status.reason);
          },
        };
      },
      async audit(client) {
        const owed = sum(
          await Promise.all(SHELVES.map((key) => call(client, 'shelves', key).read('countOwed'))),
        );
        check(owed === 0, 'values-pass', `${owed} accepted values have not arrived`);
      },
    };
  },
};

function assertPassed(thrown: unknown): void {
  check(isExpected(thrown), 'values-pass', `an accepted value cannot be read: ${getErrorMessage(thrown)}`);
}
