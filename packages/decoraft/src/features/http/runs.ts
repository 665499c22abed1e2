/** The requests that await a workflow: `run` and `result`. */
import { amendError, DecoraftError, hasCode } from '../../toolkit/base/index.js';
import type { Cluster, MachineCall } from '../../toolkit/client/index.js';
import { awaitRun } from '../../toolkit/client/workflow-client.js';
import type { ApiRequest } from '../../toolkit/rpc/server/index.js';

/** Returns the result of a run, or throws its error. Throws `Indeterminate` when the request ends or the client closes. */
export async function awaitResult(
  cluster: Cluster,
  request: ApiRequest,
  status: MachineCall,
): Promise<unknown> {
  try {
    return await awaitRun(cluster, status, { consistency: 'linearizable', signal: request.ended });
  } catch (thrown) {
    if (request.method === 'GET' || !hasCode(thrown, 'PermissionDenied', 'Unauthenticated')) throw thrown;
    // A caller may be allowed to start a run, but not to read it.
    throw amendError(DecoraftError.from(thrown), {
      prefix: 'the run has started, but ',
      mayHaveHappened: true,
    });
  }
}
