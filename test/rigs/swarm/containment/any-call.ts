/**
 * In some seeds, a verdict may fail any call of any feature, such as a migration or the step of a workflow. The checks
 * of those features do not expect that, so the features only provide the load. The checks of every run remain: Raft's
 * guarantees, progress, equal states, replays and restores.
 */
import type { Operator, Stage } from 'decoraft/internal/testing';
import type { Draws } from '../draws.js';
import type { Part } from '../feature.js';

/** The features that keep their checks. The audit of `pauses` also resumes a backup of a paused cluster. */
export const ALWAYS_CHECKED: ReadonlySet<string> = new Set(['containment', 'damage', 'divergence', 'pauses']);

export const drawFailsAnyCall = (draws: Draws): boolean => draws.sometimes('failsAnyCall', 0.3) > 0;

export function withoutChecks(part: Part): Part {
  return {
    ...part,
    checks: [],
    audit: async () => undefined,
    restored: async () => undefined,
    operate: (stage) => part.operate?.(withLenientOperator(stage)),
    use(context) {
      const used = part.use?.({
        ...context,
        spawn: (main, options) => context.spawn((client) => ignoreErrors(() => main(client)), options),
      });
      // A round may wait forever, for example for a workflow whose step has become a dead letter.
      const limit = (work: () => unknown) => Promise.race([ignoreErrors(work), context.sleep(ROUND_MS)]);
      return [used].flat().map((user) => ({
        round: () => limit(() => user?.round()),
        stop: () => limit(() => user?.stop?.()),
        leave: () => limit(() => user?.leave?.()),
      }));
    },
  };
}

const ROUND_MS = 3_000;

function withLenientOperator(stage: Stage): Stage {
  const request: Operator['request'] = (node, what, call) =>
    stage.operator.request(node, what, (...args) => ignoreErrors(() => call(...args)));
  return { ...stage, operator: { request } as Operator };
}

async function ignoreErrors(work: () => unknown): Promise<void> {
  try {
    await work();
  } catch {
    // A failed call may have caused any error or violation.
  }
}
