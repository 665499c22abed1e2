import { getDataKind } from 'decoraft/internal/base';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { findReachable } from '../../../../packages/decoraft/src/toolkit/state-machine/fields/object-graph.js';
import { scaled } from '../../../support/seeds.js';
import { createExactLog, ROUTES } from '../tables/exact-log.js';
import { describeGraph } from './describe-graph.js';
import { LOSSY_VALUES } from './lossy-values.js';
import { anyData } from './random-data.js';
import { RandomSteps } from './transactions/random-steps.js';

/** One change of a field or of a row. */
interface Action {
  /** `undefined` for the fields. */
  readonly key: string | undefined;
  /** `undefined` stores a new value before the change. */
  readonly route: string | undefined;
  readonly value: unknown;
  readonly seed: number;
  /** A position in `LOSSY_VALUES`. That value replaces the random one. */
  readonly lossy: number | undefined;
  readonly forgetsSet: boolean;
}

const rarely = <Value>(rare: fc.Arbitrary<Value>): fc.Arbitrary<Value | undefined> =>
  fc.oneof({ arbitrary: fc.constant(undefined), weight: 19 }, rare);
const action: fc.Arbitrary<Action> = fc.record({
  key: fc.constantFrom(undefined, 'a', 'b'),
  route: fc.constantFrom(undefined, undefined, ...Object.keys(ROUTES)),
  value: anyData,
  seed: fc.nat(),
  lossy: rarely(fc.nat(LOSSY_VALUES.length - 1)),
  forgetsSet: rarely(fc.constant(true)).map(Boolean),
});
/** Two copies of one row are not one object, so a command has one action for each. */
const command = fc.uniqueArray(action, { minLength: 1, selector: ({ key }) => key });

type Rows = Pick<Map<string, unknown>, 'has'> & { set(key: string, value: unknown): unknown };

function perform(
  actions: readonly Action[],
  kept: Record<string, unknown>,
  rows: Rows,
  read: (route: string, key: string) => unknown,
): void {
  for (const { forgetsSet, key, lossy, route, seed, value } of actions) {
    const created = [
      lossy === undefined ? structuredClone(value) : LOSSY_VALUES[lossy]![1](),
      new Date(0),
      new Map(),
    ];
    if (key === undefined) {
      kept[String(seed % 3)] = created;
      change([kept, created], seed);
      continue;
    }
    const isNew = route === undefined || !rows.has(key);
    const row = isNew ? created : (read(route, key) as object);
    if (isNew) rows.set(key, row);
    change(
      [...findReachable(row)].filter((object) => !Object.isFrozen(object)),
      seed,
    );
    if (!forgetsSet) rows.set(key, row);
  }
}

function change(roots: readonly object[], seed: number): void {
  const steps = new RandomSteps(seed, roots, seed % 4 === 0);
  for (let step = 0; step < 6 && roots.length > 0; step++) steps.step();
}

/** Runs commands on ordinary objects and a Map. Like a table, it freezes the objects and arrays of its rows. */
function runPlainly(commands: readonly (readonly Action[])[]): readonly unknown[] {
  const [kept, rows] = [{}, new Map<string, unknown>()];
  for (const actions of commands) {
    perform(actions, kept, rows, (_route, key) => rows.get(key));
    for (const object of findReachable(rows))
      if (getDataKind(object) === 'object' || Array.isArray(object)) Object.freeze(object);
  }
  return [kept, rows.get('a'), rows.get('b')].map(describeGraph);
}

it('fields and rows equal those of plain JavaScript, or the command fails', { tags: 'sampled' }, async () => {
  const counts = { succeeded: 0, refused: 0 };
  const property = fc.property(fc.array(command, { minLength: 5, maxLength: 8 }), (commands) => {
    const log = createExactLog();
    const committed: (readonly Action[])[] = [];
    for (const actions of commands) {
      try {
        log.run(({ indexed, kept }) =>
          perform(actions, kept, indexed, (route, key) => ROUTES[route]!(indexed, key)),
        );
        committed.push(actions);
        counts.succeeded += 1;
      } catch (error) {
        counts.refused += 1;
        // A command without a mistake only fails if plain JavaScript does.
        const hasMistake = actions.some(({ forgetsSet, lossy }) => forgetsSet || lossy !== undefined);
        if (!hasMistake) expect(() => runPlainly([...committed, actions]), String(error)).toThrow(TypeError);
      }
      if (actions[0]!.seed % 3 === 0) log.restart();
      const state = log.read(({ indexed, kept }) =>
        [kept, indexed.get('a'), indexed.get('b')].map(describeGraph),
      );
      expect(state).toEqual(runPlainly(committed));
    }
  });
  await fc.assert(property, { numRuns: scaled(150) });
  expect(counts.refused).toBeGreaterThan(0);
  expect(counts.succeeded).toBeGreaterThan(counts.refused);
});
