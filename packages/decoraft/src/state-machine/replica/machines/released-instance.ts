/**
 * In production, an instance of the last release takes the place of each machine that a program registers. Only
 * released code has the guards that stop a faulty call. And a bundle may contain an edit that the generator has
 * never seen, which would run old entries through new code.
 */
import { DecoraftError } from '../../../base/index.js';
import { entities, getEntityOptions } from '../../api/entities.js';
import type { StateMachine } from '../../api/machine.js';
import { copyFormerNames } from '../../api/renamed.js';
import { type ClassDefinition, constructAsRecorded, getArguments, getDefinition } from './definition.js';
import { assertGeneratedMembers } from './registration.js';
import { getCurrentClass } from '../../state/evaluations.js';

const originals = new WeakMap<StateMachine, StateMachine>();

/**
 * Returns an instance of the last release, with the arguments and options of the original.
 *
 * @throws DecoraftError `SchemaMismatch` if the class differs from that release, `InvalidArgument` if it differs
 *   from its generated table.
 */
export function createReleasedInstance(original: StateMachine): StateMachine {
  assertGeneratedMembers(original);
  const definition = getDefinition(original.constructor);
  const release = definition.releases?.at(-1);
  if (!release || !definition.isReleased) throw createUnreleasedError(definition);
  const type = getCurrentClass(release.load());
  const options = getEntityOptions(original);
  const released = options
    ? entities(type, options)
    : constructAsRecorded(type, getArguments(original).encoded, original);
  originals.set(released, original);
  if (!options) forwardFields(original, released, definition);
  return copyFormerNames(original, released);
}

/** Makes `fresh` the running instance of the original for which `old` has run. */
export function replaceInstance(old: StateMachine, fresh: StateMachine): void {
  const original = getOriginal(old);
  originals.set(fresh, original);
  if (!getEntityOptions(original)) forwardFields(original, fresh, getDefinition(original.constructor));
}

/** Returns the instance that the program has registered for a running one. */
export function getOriginal(instance: StateMachine): StateMachine {
  return originals.get(instance) ?? instance;
}

/** A program that reads the fields of its own instance must see the state, as it does in development. */
function forwardFields(original: StateMachine, released: StateMachine, { table }: ClassDefinition): void {
  for (const field of [...Object.keys(released), ...Object.keys(table.state?.fields ?? {})])
    Reflect.defineProperty(original, field, { configurable: true, get: () => Reflect.get(released, field) });
}

function createUnreleasedError({ releases, table }: ClassDefinition): DecoraftError {
  const problem = releases ? 'has changed since its last release' : 'has no release';
  return new DecoraftError(
    'SchemaMismatch',
    `${table.machine} ${problem}, but with NODE_ENV=production a node runs only released code; ` +
      'run `npx decoraft release`, commit its files, and build again',
  );
}
