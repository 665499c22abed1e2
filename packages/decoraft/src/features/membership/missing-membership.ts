import { DecoraftError, getErrorMessageWithoutCode, hasCode } from '../../toolkit/base/index.js';

/** Throws the error of a first call to the registry. If the nodes have no registry, the error says how to add it. */
export function rethrowWithAdvice(thrown: unknown): never {
  if (!hasCode(thrown, 'NotFound')) throw thrown;
  const advice = 'pass membership: true to startNode, or call Membership.attach before the group starts';
  const message = `the nodes keep no membership; ${advice} (${getErrorMessageWithoutCode(thrown)})`;
  throw new DecoraftError('NotFound', message, { cause: thrown });
}
