/** Lets the leader report a service step or a query step that no further attempt can help. */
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

/** @throws HopelessStep If a journal cannot store the outcome. Its kind is `otherwise`. */
export function encodeReply(
  kind: 'value' | 'error',
  otherwise: HopelessStep['kind'],
  maxReplyBytes: number,
  encode: () => Uint8Array,
): StepReply {
  const subject = kind === 'value' ? 'its result' : 'its error';
  let data: Uint8Array;
  try {
    data = encode();
  } catch (cause) {
    throw new HopelessStep(otherwise, `${subject} is not plain data`, cause);
  }
  if (data.length <= maxReplyBytes) return { kind, data };
  throw new HopelessStep(
    otherwise,
    `${subject} has ${data.length} bytes, above the limit of ${maxReplyBytes}; return less, such as an ID`,
  );
}
