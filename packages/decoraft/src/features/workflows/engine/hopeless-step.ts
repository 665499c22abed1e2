/** Lets the leader report a service step or a query step that no further attempt can help. */
import { type DecoraftError, getErrorMessageWithoutCode } from '../../../toolkit/base/index.js';
import type { StepReply } from './step-replies.js';

/**
 * The message becomes the `reason` in the status of the run, which users read. So it must quote no value, and
 * no error of the application. Such details belong in `cause`, which only the log shows.
 */
export class HopelessStep extends Error {
  readonly kind: Extract<StepReply['kind'], 'refused' | 'unusable'>;

  constructor(kind: HopelessStep['kind'], problem: string, cause?: unknown) {
    super(cause === undefined ? problem : `${problem}; the log of the leader has the details`, { cause });
    this.kind = kind;
  }
}

/** @throws HopelessStep If the error cannot be encoded. Its kind is `otherwise`. */
export function encodeErrorReply(
  error: DecoraftError,
  otherwise: HopelessStep['kind'],
  encode: (value: unknown) => Uint8Array,
): StepReply {
  const message = getErrorMessageWithoutCode(error);
  try {
    return { kind: 'error', data: encode({ code: error.code, message, data: error.data }) };
  } catch (cause) {
    throw new HopelessStep(otherwise, 'its error is not plain data', cause);
  }
}
