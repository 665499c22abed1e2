import { amendError, DecoraftError, getErrorMessage, hasCode, onAbort } from '../base/index.js';
import { type EndStatus, fromRunError, hasEnded, type RunStatus } from '../protocol/index.js';
import type { Cluster } from './cluster.js';
import type { CallOptions } from './connection/options.js';
import type { MachineCall } from './connection/group-call.js';
import { describeCall, MachineClient } from './machine-client.js';

type ResultOf<Status> = Status extends { readonly result: infer Result } ? Result : never;
type RunResult<Client extends WorkflowClient> = ResultOf<Awaited<ReturnType<Client['status']>>>;

/** The base class of the generated clients of workflows. `entities(…).get(id)` returns the client of one run. */
export abstract class WorkflowClient extends MachineClient {
  abstract start(...args: never[]): Promise<void>;
  abstract status(): Promise<RunStatus | undefined>;

  /** Calls `start`, and waits like {@link result}. A second call with equal arguments waits for the same run. */
  readonly run = async (...args: Parameters<this['start']>): Promise<RunResult<this>> => {
    const pin = this.cluster.pin();
    await this.start(...args);
    return awaitRun(this.cluster, describeCall(this, 'status').call, this.options, pin) as Promise<
      RunResult<this>
    >;
  };

  /**
   * Waits for the end of the run, through lost connections, elections and pauses, and returns its result. Only the option
   * `signal` limits the wait. Ending the wait does not end the run.
   *
   * @throws DecoraftError `CommandRejected` with the error of the workflow in `data`, or `Cancelled` after `cancel()`.
   *   `NotFound` if the run has not started, or has expired. `PermissionDenied` if the caller may not read the status
   *   of the run. `Indeterminate` if the signal aborts or the connection is closed. `Unauthenticated` or
   *   `SessionExpired`, with `data.reset`, if the user or the cluster changes.
   */
  readonly result = (): Promise<RunResult<this>> =>
    awaitRun(this.cluster, describeCall(this, 'status').call, this.options) as Promise<RunResult<this>>;
}

/**
 * Implements {@link WorkflowClient.result}.
 *
 * @param statusCall The call of the run's query `status`.
 * @internal
 */
export async function awaitRun(
  cluster: Cluster,
  statusCall: MachineCall,
  options: CallOptions,
  pin = cluster.pin(),
): Promise<unknown> {
  const follow = (given: CallOptions) =>
    pin
      .run(() => followRun(cluster, statusCall, given, pin.signal))
      .catch((thrown: unknown) => {
        throw pin.signal.aborted
          ? amendError(pin.signal.reason as DecoraftError, { mayHaveHappened: true })
          : thrown;
      });
  // A node that lags may not have a run yet that another client has just started. Only a linearizable read proves that
  // the run does not exist.
  const end = (await follow(options)) ?? (await follow({ ...options, consistency: 'linearizable' }));
  if (!end)
    throw new DecoraftError(
      'NotFound',
      `${statusCall.machine} has no run ${JSON.stringify(statusCall.key)}: it has not started, or has expired`,
    );
  if (end.state === 'completed') return end.result;
  throw fromRunError(end.error);
}

/**
 * Follows the status of a run as a live query, and returns the final status. Returns `undefined` if there is no run.
 *
 * @param pinned Ends the query, which would otherwise start again after a reset and find another run with this ID.
 */
async function followRun(
  cluster: Cluster,
  statusCall: MachineCall,
  options: CallOptions,
  pinned: AbortSignal,
): Promise<EndStatus | undefined> {
  const either = new AbortController();
  const removeListeners = [pinned, options.signal].map((one) => onAbort(one, () => either.abort()));
  // Only waits with the same signal share a live query.
  const signal = options.signal ? either.signal : pinned;
  try {
    const statuses = cluster.live(statusCall, { ...options, signal }) as AsyncIterable<RunStatus | undefined>;
    for await (const status of statuses) if (!status || hasEnded(status)) return status;
  } catch (thrown) {
    // These two errors only end the live query. If they were passed on, the caller could conclude that the run was
    // refused or cancelled, although it continues.
    if (hasCode(thrown, 'Overloaded', 'Cancelled')) throw createStoppedError(statusCall, thrown);
    throw thrown;
  } finally {
    for (const remove of removeListeners) remove();
  }
  throw createStoppedError(statusCall, undefined);
}

/** Returns the error for a wait that has ended before its run. */
function createStoppedError({ key }: MachineCall, cause: unknown): DecoraftError {
  const reason = cause ? getErrorMessage(cause) : 'the connection is closed, or the signal has aborted';
  return new DecoraftError(
    'Indeterminate',
    `stopped waiting for the run ${JSON.stringify(key)} (${reason}); it continues, so call result() again`,
    { cause },
  );
}
