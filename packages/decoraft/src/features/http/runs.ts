/** The requests that await a workflow: `run` and `result`. */
import { amendError, DecoraftError, hasCode } from '../../toolkit/base/index.js';
import type { Cluster, MachineCall } from '../../toolkit/client/index.js';
import { awaitRun } from '../../toolkit/client/workflow-client.js';
import type { ApiRequest } from '../../toolkit/rpc/server/index.js';
import type { Caller } from './callers.js';

/** Returns the result of a run, or throws its error. Throws `Indeterminate` when the request ends or the node stops. */
export async function awaitResult(
  {
    caller,
    cluster,
    request,
  }: { readonly caller: Caller; readonly cluster: Cluster; readonly request: ApiRequest },
  status: MachineCall,
): Promise<unknown> {
  const stopping = new AbortController();
  const stop = (): void => stopping.abort();
  caller.streams.add(stop);
  if (!caller.acceptsStreams) stop();
  const signal = AbortSignal.any([request.ended, stopping.signal]);
  try {
    return await awaitRun(cluster, status, { consistency: 'linearizable', signal });
  } catch (thrown) {
    if (stopping.signal.aborted) {
      const problem = 'the node is stopping, or the token is no longer valid, but the run continues';
      throw new DecoraftError('Indeterminate', `${problem}; repeat the request`, { cause: thrown });
    }
    if (request.method === 'GET' || !hasCode(thrown, 'PermissionDenied', 'Unauthenticated')) throw thrown;
    // A caller may be allowed to start a run, but not to read it.
    throw amendError(DecoraftError.from(thrown), {
      prefix: 'the run has started, but ',
      mayHaveHappened: true,
    });
  } finally {
    caller.streams.delete(stop);
  }
}
