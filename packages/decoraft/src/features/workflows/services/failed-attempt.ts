import { getErrorMessage, type Logger } from '../../../toolkit/base/index.js';
import { encodeValue } from '../../../toolkit/rpc/index.js';
import { HopelessStep } from '../engine/hopeless-step.js';
import type { StepReply } from '../engine/step-replies.js';

/** The limit on the characters of an error message that the journal stores for a failed attempt. */
const MAX_REASON_LENGTH = 500;

/** Logs the error of an attempt, and returns the reply that pauses the run or starts a backoff. */
export function reportFailedAttempt(
  logger: Logger,
  thrown: unknown,
  { run, step }: { readonly run?: string; readonly step: string },
): StepReply {
  const isHopeless = thrown instanceof HopelessStep;
  const err = isHopeless ? (thrown.cause ?? thrown) : thrown;
  const summary = isHopeless ? `the step ${step} cannot succeed` : `an attempt of the step ${step} failed`;
  logger.log(isHopeless ? 'error' : 'warn', `${summary}: ${getShortMessage(err)}`, { run, err });
  const data = encodeValue({ code: 'Unavailable', message: getShortMessage(thrown) });
  return { kind: isHopeless ? thrown.kind : 'failure', data };
}

function getShortMessage(thrown: unknown): string {
  // The cut may split a surrogate pair. A round trip through UTF-8 replaces the lone half.
  return Buffer.from(getErrorMessage(thrown).slice(0, MAX_REASON_LENGTH)).toString();
}
