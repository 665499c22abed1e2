import { DecoraftError } from '../../../toolkit/base/index.js';
import { requiresRelease } from '../../../toolkit/project/index.js';
import type { RpcServer } from '../../../toolkit/rpc/server/index.js';
import { getDefinition, getOriginal, type StateMachine } from '../../../toolkit/state-machine/index.js';

/**
 * Refuses a production node that no longer registers a service which the runs of an earlier release call.
 * Tests of the new code cannot notice that, and neither can the generator, which only reads the classes.
 *
 * @throws DecoraftError `SchemaMismatch`
 */
export function checkEarlierServiceCalls(
  groups: readonly { readonly machines: ReadonlyMap<string, StateMachine> }[],
  server: Pick<RpcServer, 'findUnaryMethod'>,
): void {
  for (const [name, machine] of groups.flatMap(({ machines }) => [...machines])) {
    const definition = getDefinition(getOriginal(machine).constructor);
    if (!requiresRelease(definition)) continue;
    for (const [step, release] of Object.entries(definition.earlierServiceCalls ?? {})) {
      const dotAt = step.lastIndexOf('.');
      if (server.findUnaryMethod(step.slice(0, dotAt), step.slice(dotAt + 1))) continue;
      throw new DecoraftError(
        'SchemaMismatch',
        `runs of release ${release} of ${name} may call ${step}, which this node does not register; ` +
          'keep the service under that name too, until those runs have ended and ' +
          `\`npx decoraft release --prune REF\` has pruned release ${release}`,
      );
    }
  }
}
