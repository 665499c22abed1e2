import { DecoraftError } from '../toolkit/base/index.js';
import { getDefinition, type StateMachine } from '../toolkit/state-machine/index.js';

/**
 * Returns a class as it was in a release of your application, to rehearse a deployment. The result has the type of
 * the current class, but the members of the released one.
 *
 * @param type The current class, from `generated/operations.js`.
 * @param release The number of the release, or its ID if two branches have used the number.
 * @throws DecoraftError `NotFound` if that release does not exist, or lacks the class.
 */
export function loadRelease<Class extends new (...args: never[]) => StateMachine>(
  type: Class,
  release: number | string,
): Class {
  const { releases = [], table } = getDefinition(type);
  const found = releases.findLast(({ id, number }) => release === number || release === id);
  if (found) return found.load() as Class;
  const numbers = releases.map(({ number }) => number).join(', ');
  const remedy = numbers === '' ? 'run `npx decoraft release`' : `pass one of ${numbers}`;
  throw new DecoraftError('NotFound', `${table.machine} has no release ${release}; ${remedy}`);
}
