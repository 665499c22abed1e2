/** The words in which the command line and the console show a release that waits for its indexes. */
import type { ApplicationRelease } from './group-info.js';

/** Whether stored data prevents the switch to a staged release. */
export function isBlocked({ staged }: Pick<ApplicationRelease, 'staged'>): boolean {
  return staged?.indexes.some(({ problems }) => problems.length > 0) ?? false;
}

/** Returns the progress, the problems and the next step, as indented lines. They name keys, so only operators may see them. */
export function describeStaged(running: ApplicationRelease): readonly string[] {
  const { application, release, staged } = running;
  if (!staged) return [];
  const lines = [`${application} switches to release ${staged.release} when its indexes are ready:`];
  for (const { hasMoreProblems, name, pending, problems } of staged.indexes) {
    const result = problems.length > 0 ? 'blocked' : 'ready';
    const progress = pending > 0 ? `building, ${pending.toLocaleString('en')} instance(s) left` : result;
    lines.push(`  ${name}: ${progress}`, ...problems.map((problem) => `    ${problem}`));
    if (hasMoreProblems)
      lines.push(`    There are more than these ${problems.length}. Correct them to see the next ones.`);
  }
  for (const part of staged.waitsFor) lines.push(`  Waits for another part: decoraft status --group ${part}`);
  if (isBlocked(running))
    lines.push('  Correct that data, or deploy a corrected release. The switch then follows by itself.');
  return [...lines, `  To cancel: decoraft rollback --application ${application} --to ${release} --force`];
}
