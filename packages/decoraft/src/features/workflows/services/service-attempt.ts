/** Calls a service for a step, and sorts each outcome into a kind of `StepReply`. */
import { getDetail } from '../../../toolkit/base/index.js';
import { encodeValue } from '../../../toolkit/rpc/index.js';
import type { RpcServer } from '../../../toolkit/rpc/server/index.js';
import { checkResult, findFinalError } from '../../../toolkit/service/index.js';
import { encodeErrorReply, HopelessStep } from '../engine/hopeless-step.js';
import type { ServiceCall } from '../engine/journal.js';
import type { StepReply } from '../engine/step-replies.js';

export type LocalServices = Pick<RpcServer, 'callLocally' | 'findUnaryMethod'>;

/** Bounds the time for which an attempt that hangs delays its run after a long outage. */
const MAX_EXTRA_MS = 3_600_000;

/**
 * Returns the time limit of the next attempt of a step that began at the log time `startedMs`.
 *
 * With a fixed limit, a method that needs more time, and obeys its signal, would be repeated forever. So each attempt
 * also receives the time that the step has spent so far, which doubles the limit after each timeout. With
 * `maxAttempts`, the step ends anyway.
 */
export function getTimeLimitMs({ maxAttempts, readyMs, timeoutMs }: ServiceCall, startedMs: number): number {
  if (maxAttempts !== Infinity) return timeoutMs;
  return timeoutMs + Math.min(Math.floor(readyMs - startedMs), MAX_EXTRA_MS);
}

/**
 * Returns the service's result, or an error that the step throws.
 *
 * @param onLateSuccess Receives a valid result that arrives after the abort of the attempt. A late error is dropped,
 *   because the abort may have caused it.
 * @throws HopelessStep If no attempt can succeed. Any other error needs another attempt.
 */
export async function attemptServiceCall(
  server: LocalServices,
  call: Omit<Parameters<LocalServices['callLocally']>[0], 'onLateResult'>,
  onLateSuccess: (reply: StepReply) => void,
): Promise<StepReply> {
  const method = server.findUnaryMethod(call.service, call.method);
  if (!method)
    throw new HopelessStep(
      'refused',
      'the leader has no such service or method; correct the name, or add it to the option services of all nodes',
    );
  const onLateResult = (late: Uint8Array): void => {
    try {
      checkResult(method, late);
    } catch {
      // The step stays open, and an attempt that responds in time reports the wrong type.
      return;
    }
    onLateSuccess({ kind: 'value', data: late });
  };
  let data: Uint8Array;
  try {
    data = await server.callLocally({ ...call, onLateResult });
  } catch (thrown) {
    return toErrorReply(thrown);
  }
  try {
    checkResult(method, data);
  } catch (cause) {
    throw new HopelessStep('unusable', 'its result does not have the declared type', cause);
  }
  return { kind: 'value', data };
}

function toErrorReply(thrown: unknown): StepReply {
  const final = findFinalError(thrown);
  if (!final) throw thrown;
  const { error, kind } = final;
  if (kind === 'invalid-arguments')
    throw new HopelessStep('refused', 'an argument is NaN, or does not have the declared type', error);
  if (kind === 'invalid-result') throw new HopelessStep('unusable', 'its result is not plain data', error);
  if (getDetail(error, 'isBug')) throw new HopelessStep('refused', 'its input schema has a bug', error);
  return encodeErrorReply(error, 'unusable', encodeValue);
}
