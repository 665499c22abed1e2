import { DecoraftError } from '../../base/index.js';

/**
 * Returns the error of a call that needs a missing feature.
 *
 * @param name The name of the feature, or of its service: `pauses` or `decoraft.pauses`.
 * @param cause The node's own error, which only has the ID of the service or method.
 */
export function explainMissingFeature(name: string, cause: unknown, place = 'the node'): DecoraftError {
  const problem = `${place} lacks the feature ${name.replace('decoraft.', '')}`;
  const remedy = '`startNode` has all features, but a RaftService only has those in its option `features`';
  const data = cause instanceof DecoraftError ? cause.data : undefined;
  return new DecoraftError('Unimplemented', `${problem}; ${remedy}`, { cause, data });
}
