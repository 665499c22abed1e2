import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { claims, FIXTURES, runAllFixtures, runFixtures } from './fixtures.js';

const together = runAllFixtures();

/** Claims with types that the compiler assembles in an order of its own. */
const SENSITIVE = [
  'type_arguments_of_a_generic_base_are_applied',
  'computed_types_are_resolved',
  'discriminated_unions',
  'inferred_unions_are_sorted',
  'intersections_of_objects_become_one',
  'mapped_types_become_objects',
  'members_of_enums_keep_their_names',
  'templates_are_checked',
];

describe('equal sources produce equal output', () => {
  test.each(SENSITIVE)('when read alone: %s', (claim) => {
    expect(runFixtures([claim]).outcomes.get(claim)).toEqual(together.outcomes.get(claim));
  });

  test('in a second run with the files in another order', () => {
    const backwards = runFixtures(claims.toReversed());
    expect(backwards.files).toEqual(together.files);
    expect(new Map(backwards.outcomes)).toEqual(new Map(together.outcomes));
  });

  test('without absolute paths', () => {
    for (const { text } of together.files) expect(text).not.toMatch(/\/(work|home|tmp|Users)\//);
  });

  test('with LF line endings and one final newline', () => {
    for (const { text } of together.files) {
      expect(text).not.toContain('\r');
      expect(text).toMatch(/[^\n]\n$/);
    }
  });
});

/**
 * Claims that need the types of Decoraft: for the type arguments of a base class, the class that a mixin
 * returns, the events of a compiled class, or a class without operations of its own. Without these types, the given
 * message is among the problems.
 */
const NEEDS_DECORAFT: ReadonlyMap<string, string> = new Map([
  ['type_arguments_of_a_generic_base_are_applied', "uses event of 'decoraft', which cannot be resolved"],
  ['a_generic_base_may_come_from_another_file', "uses event of 'decoraft', which cannot be resolved"],
  ['compiled_base_classes_are_rejected', 'Users: extends the compiled class Store'],
  ['mixins_are_resolved', 'Notes.touch: the result has a type that cannot be resolved'],
  ['unresolvable_base_classes_are_rejected', 'Foreign: extends Declared(StateMachine), which cannot be'],
]);

describe('without types of decoraft', () => {
  // A field of that machine has the type `SessionId`, which is then recorded by its name.
  const independent = claims.filter(
    (claim) => !NEEDS_DECORAFT.has(claim) && claim !== 'a_machine_may_define_session_ended',
  );
  const root = mkdtempSync(join(tmpdir(), 'decoraft-fixtures-'));
  cpSync(FIXTURES, root, { recursive: true });
  rmSync(join(root, 'modules', 'decoraft.d.ts'));
  const independentRun = runFixtures(independent, root);
  const dependentRun = runFixtures([...NEEDS_DECORAFT.keys()], root);
  rmSync(root, { recursive: true });

  test.each(independent)('the outcome is the same: %s', (claim) => {
    expect(independentRun.outcomes.get(claim)).toEqual(together.outcomes.get(claim));
  });

  test.each([...NEEDS_DECORAFT])('a claim that needs them is rejected: %s', (claim, message) => {
    const outcome = dependentRun.outcomes.get(claim) ?? {};
    expect(Object.keys(outcome)).toEqual(['expected.problems.txt']);
    expect(outcome['expected.problems.txt']).toContain(message);
  });
});
