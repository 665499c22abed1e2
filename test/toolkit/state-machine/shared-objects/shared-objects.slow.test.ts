/** Commands and queries see proxies of the state. No program can tell them from the plain objects. */
import { type Random, seededRandom } from 'decoraft/internal/base';
import { machineId } from 'decoraft/internal/protocol';
import { entities } from 'decoraft/server';
import { describe, expect, it } from 'vitest';
import { SEED, seeds } from '../../../support/seeds.js';
import { createReplica, SharedLog, toCall, unwrap } from '../nested/support.js';
import { Heap } from './generated/operations.js';
import {
  createRoots,
  FAIL,
  FIRST_WRITE,
  OPERATION_COUNT,
  runCommand,
  runQuery,
  type Step,
} from './program.js';

const ROUNDS = 30;

function drawProgram(random: Random, operationCount: number): Step[] {
  const draw = (count: number): number => Math.floor(random() * count);
  return Array.from({ length: 1 + draw(25) }, () => [draw(operationCount), draw(50), draw(50), draw(5)]);
}

describe.each([
  ['a single machine', () => new Heap(), []],
  ['an entity', () => entities(Heap), ['key']],
])('random programs in %s', (_kind, create, key) => {
  it('observe the same as on plain objects, on replicas with different pasts', { tags: 'sampled' }, () => {
    for (const seed of seeds(60, SEED)) {
      const random = seededRandom(seed);
      const replicas = [0, 1, 2, 3].map(() => createReplica({ heap: create() }));
      const [steady, restarting, sleeping, queried] = replicas;
      const log = new SharedLog(replicas);
      const model = createRoots();
      log.call('heap.change', ...key, []);

      for (let round = 0; round < ROUNDS; round++) {
        const place = `seed ${seed}, round ${round}`;
        const steps = drawProgram(random, OPERATION_COUNT);
        if (random() < 0.25) {
          expect(log.call('heap.change', ...key, [...steps, [FAIL, 0, 0, 0]]), place).toBe('CommandRejected');
        } else {
          expect(log.call('heap.change', ...key, steps), place).toEqual(runCommand(model, steps));
        }

        if (random() < 0.3) restarting!.restore(restarting!.snapshot());
        if (random() < 0.5) sleeping!.entities.stores.get(machineId('heap'))?.putToSleep('key');
        if (random() < 0.3) queried!.proxies.clear();
        // The steady replica runs no query before the last round.
        const readers =
          round === ROUNDS - 1 ? replicas : [queried!, random() < 0.5 ? restarting! : sleeping!];
        const reads = drawProgram(random, FIRST_WRITE);
        for (const replica of readers)
          expect(unwrap(replica.query(toCall('heap.inspect', [...key, reads]))), place).toEqual(
            runQuery(model, reads),
          );
        for (const replica of replicas) expect(replica.digest.value, place).toBe(steady!.digest.value);
      }
      for (const replica of replicas) expect(replica.stateHash(), `seed ${seed}`).toBe(steady!.stateHash());
    }
  });
});
