import type { Unsubscribe } from 'decoraft/client';
import { getErrorMessage, hasCode } from 'decoraft/internal/base';
import { choose, integerBetween, isExpected } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { call, check, type Feature, sum } from '../feature.js';
import { Shelf } from '../machines/generated/operations.js';
import { createValue, LEAVES } from '../machines/shelf.machine.js';

const SHELVES = ['__proto__', 'constructor', 'a/b', '0'];
/** Mostly around the limits of nesting. */
const DEPTHS = [0, 0, 0, 0, 1, 1, 62, 63, 64, 253, 254, 255, 256, 257];
/** The state has no limit of nesting, but the query that reads it has. */
const STATE_DEPTHS = DEPTHS.filter((depth) => depth < 254);
const WAYS = ['state', 'message', 'timer', 'event', 'result'];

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
