/** Outcomes that become part of the replicated state, and so must be small and equal on all replicas. */
import {
  DecoraftError,
  getDetail,
  getErrorMessageWithoutCode,
  hasCode,
  isEngineError,
} from '../../base/index.js';
import { isEntityMissing, type StableError } from '../../protocol/index.js';
import { ShortageError } from '../entry/shortage.js';
import type { ValueCodec } from '../api/machine.js';
import type { ApplyEffects } from '../entry/entry-result.js';
import { findBug } from '../fields/bugs.js';
import type { Semantics } from '../semantics/versions.js';

/** @throws DecoraftError `InvalidArgument` above `maxReplyBytes`. */
export function checkReplySize(bytes: Uint8Array, what: string, semantics: Semantics): Uint8Array {
  const { maxReplyBytes } = semantics.messages;
  if (bytes.length <= maxReplyBytes) return bytes;
  const message = `${what}: ${bytes.length} bytes are above the limit of ${maxReplyBytes}; store the data elsewhere, and pass its ID`;
  throw new DecoraftError('InvalidArgument', message);
}

/** The refusal of a receiver that admits no user at all. The code that calls it has a mistake. */
export class AccessUndeclared extends DecoraftError {}

/** Whether a command has failed because its code or its access rule has decided so, or an entity is missing. */
export function isDeliberate(thrown: unknown): boolean {
  if (thrown instanceof AccessUndeclared) return false;
  if (isEntityMissing(thrown)) return true;
  return hasCode(thrown, 'CommandRejected', 'PermissionDenied') && !findBug(thrown);
}

/** Whether an error is a bug or `Internal`, or has one as a cause, such as the failed migration of a row. */
export function wrapsBug(thrown: unknown): boolean {
  // The set grows during the loop, and ends it if an error is its own cause.
  const errors = new Set([thrown]);
  for (const error of errors) if (error instanceof DecoraftError) errors.add(error.cause);
  return [...errors].some((error) => hasCode(error, 'Internal') || findBug(error) !== undefined);
}

/**
 * Encodes an error as a `StableError`. A text that may differ between replicas only goes to the log.
 *
 * @param withholdsText Sends any other text to the log too.
 */
export function encodeStableError(
  { codec, effects }: { readonly codec: ValueCodec; readonly effects: ApplyEffects },
  semantics: Semantics,
  thrown: unknown,
  where: string,
  withholdsText = false,
): Uint8Array {
  const { cause, code, data } = DecoraftError.from(thrown);
  // Such texts differ between versions of Node.js, and quote variables that a bundler may rename.
  const isFromEngine = isEngineError(cause) && findBug(cause) !== undefined;
  const hasStableText =
    hasCode(thrown, 'CommandRejected', 'PermissionDenied', 'ResourceExhausted') ||
    isEntityMissing(thrown) ||
    getDetail(thrown, 'quota') !== undefined ||
    thrown instanceof ShortageError;
  let reason = isFromEngine
    ? `${where}: ${cause.name}: ${cause.message}`
    : getErrorMessageWithoutCode(thrown);
  try {
    if (hasStableText && !isFromEngine && !withholdsText) {
      const bytes = codec.encode({ code, message: reason, data } satisfies StableError);
      return checkReplySize(bytes, 'its error', semantics);
    }
  } catch (refusal) {
    reason = `${where}: ${getErrorMessageWithoutCode(refusal)}`;
  }
  effects.addEffects([{ kind: 'error-withheld', code, message: reason }]);
  const problem = `${where} has failed with ${isFromEngine ? cause.name : code}`;
  const message = `${problem}; the log of the leader has the details`;
  return codec.encode({ code, message, data: { message: problem } } satisfies StableError);
}
