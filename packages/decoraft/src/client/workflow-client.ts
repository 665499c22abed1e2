import { DecoraftError, getErrorMessage, hasCode } from '../base/index.js';
import { fromRunError, type RunStatus } from '../protocol/index.js';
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

  /** Calls `start`, and waits like {@link result}. Repeating it with equal arguments waits for the same run. */
  readonly run = async (...args: Parameters<this['start']>): Promise<RunResult<this>> => {
    await this.start(...args);
    return this.result();
  };

  /**
   * Waits for the end of the run, through lost connections and elections, and returns its result. Only the option
   * `signal` limits the wait; the run continues after that.
   *
   * @throws DecoraftError `CommandRejected` with the error of the workflow in `data`, or `Cancelled` after `cancel()`.
   *   `NotFound` if the run has not started, or has expired. `PermissionDenied`. `Indeterminate` if the signal aborts
   *   or the connection is closed.
   */
  readonly result = (): Promise<RunResult<this>> =>
    awaitRun(this.cluster, describeCall(this, 'status').call, this.options) as Promise<RunResult<this>>;
}

/**
 * Implements {@link WorkflowClient.result}.
 *
 * @internal
 */
export async function awaitRun(
  cluster: Cluster,
  status: MachineCall,
  options: CallOptions,
): Promise<unknown> {
  // Another client may have started the run, through a node that is ahead of this one.
  const end =
    (await followRun(cluster, status, options)) ??
    (await followRun(cluster, status, { ...options, consistency: 'linearizable' }));
  if (!end)
    throw new DecoraftError(
      'NotFound',
      `${status.machine} has no run ${JSON.stringify(status.key)}: it has not started, or has expired`,
    );
  if (end.state === 'completed') return end.result;
  throw fromRunError(end.error);
}

type EndStatus = Exclude<RunStatus, { readonly state: 'running' }>;

async function followRun(
  cluster: Cluster,
  call: MachineCall,
  options: CallOptions,
): Promise<EndStatus | undefined> {
  let cause: unknown;
  try {
    for await (const status of cluster.live(call, options) as AsyncIterable<RunStatus | undefined>)
      if (status?.state !== 'running') return status;
  } catch (thrown) {
    // The caller must not take these for a refusal of the run.
    if (!hasCode(thrown, 'Overloaded', 'Cancelled')) throw thrown;
    cause = thrown;
  }
  const reason = cause ? getErrorMessage(cause) : 'the connection is closed, or the signal has aborted';
  throw new DecoraftError(
    'Indeterminate',
    `stopped waiting for the run ${JSON.stringify(call.key)} (${reason}); it continues, so call result() again`,
    { cause },
  );
}
