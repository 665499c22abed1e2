/** Tells an operator which waiting timers and messages a rollback would fail, in all parts of a group. */
import { getErrorMessage } from '../../base/index.js';
import {
  addStrandedCalls,
  type RollbackRequest,
  type RollbackStep,
  type StrandedCalls,
  type StrandedReport,
  type StrandedRequest,
} from '../../protocol/index.js';

interface PreviewOptions {
  readonly group: string;
  readonly rollback: RollbackRequest;
  /** Calls the leader of one part. */
  readonly search: (part: string, request: StrandedRequest) => Promise<StrandedReport>;
}

const HEADINGS = {
  timer: 'Waiting timers that become dead letters',
  message: 'Waiting messages that become dead letters',
  step: 'Waiting steps that pause their runs',
} as const;

/** Adds notes to the steps. Never rejects, because a part that is down must not prevent a rollback. */
export async function noteStrandedCalls(
  steps: readonly RollbackStep[],
  { group, rollback, search }: PreviewOptions,
): Promise<readonly RollbackStep[]> {
  const totals = new Map<string, StrandedCalls>();
  const omissions: string[] = [];
  async function visit(part: string, request: StrandedRequest): Promise<void> {
    const omission = `Not all waiting timers and messages of group ${part} were checked`;
    try {
      const { calls, children, isComplete, targets } = await search(part, request);
      for (const each of calls) addStrandedCalls(totals, each);
      if (!isComplete) omissions.push(`${omission}: the search has reached its time limit`);
      if (targets.length > 0) await Promise.all(children.map((child) => visit(child, { targets })));
    } catch (thrown) {
      omissions.push(`${omission}: ${getErrorMessage(thrown)}`);
    }
  }
  await visit(group, { rollback });
  return steps.map((step) => {
    if (step.from === step.to) return step;
    const own = [...totals.values()].filter(({ application }) => application === step.application);
    return { ...step, notes: [...step.notes, ...own.map(describeCalls).toSorted(), ...omissions] };
  });
}

function describeCalls({ command, count, dueMs, keys, kind, machine }: StrandedCalls): string {
  // A timer may be due after the last time that a Date can hold.
  const due = kind === 'timer' ? `, the first at ${new Date(dueMs).toJSON() ?? dueMs}` : '';
  const examples =
    keys.length > 0 ? `, for keys such as ${keys.map((key) => JSON.stringify(key)).join(', ')}` : '';
  return `${machine}: ${HEADINGS[kind]}: ${count} of ${command}${due}${examples}`;
}
