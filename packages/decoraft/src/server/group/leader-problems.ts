import { findProblems } from '../../console/index.js';
import type { GroupStatus } from './group-status.js';

/** Returns the faults of a group that need an operator, if this node leads it. Calls no other node. */
export function findLeaderProblems(group: GroupStatus): readonly string[] {
  if (!group.node?.isLeader) return [];
  const { failed, waiting } = group.replica.messages.status;
  const messages = `${failed} dead letter(s) and ${waiting} waiting message(s); run \`decoraft work messages\``;
  const { names } = group.replica.pauses;
  const paused = names.length > 0 ? [`paused: ${names.join(', ')}; run \`decoraft machine resume\``] : [];
  return [
    ...findProblems(group, group.backup?.state),
    ...paused,
    ...group.replica.workflows
      .listWithPausedRuns()
      .map((name) => `${name} has paused runs; run \`decoraft work runs list ${name} --state paused\``),
    ...(failed + waiting > 0 ? [messages] : []),
    ...group.quotaWarnings.slice(0, 1).map(({ message }) => message),
  ];
}
