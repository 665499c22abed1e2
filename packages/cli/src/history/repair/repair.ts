import { escapeControls } from 'decoraft/internal/base';
import { RepairClient } from 'decoraft/internal/features/repair';
import { defineClusterCommand, type Invocation } from '../../cluster/cluster-command.js';
import { EXIT, type ExitCode, UsageError } from '../../command.js';
import { readCredentials } from '../../credentials.js';
import { formatCount } from '../../output.js';
import { withHistory } from '../history-command.js';
import { GroupRepair, type KeyResult } from './group-repair.js';
import { groupLinked, needsDecision, type Plan, readPlan, type Victim, writePlan } from './plan.js';
import { formatName, formatVictim, formatVictims, toRecord } from './victims.js';
import { resolveArgument } from '../../paths.js';

/** `decoraft history repair`: applies the plan of a replay to the running cluster. */
export const repairCommand = defineClusterCommand({
  description:
    'Replaces the entities that `decoraft history replay --save` has listed, with their tables, indexes and timers. ' +
    'Without --force, only shows the differences. Skips each key that has changed since the list was made, ' +
    'so it is safe to repeat. Sends no message and no event. Needs the role decoraft:admin. Exits with 1 if a key is left.',
  define: (command) =>
    command
      .argument('<plan>', 'The file of `decoraft history replay --save`.')
      .option('--force', 'Change the entities.')
      .option(
        '--with-results',
        'Include the keys whose results or messages differ, or on which an operator has intervened.',
      )
      .option(
        '--catch-up',
        'Run the newer commands of a changed key through the candidate too, and repair it.',
      ),
  nextSteps: { Unavailable: 'Some keys may be repaired already. Run the same command again.' },
  async run(invocation) {
    const { group, options, positionals, terminal } = invocation;
    const path = resolveArgument(terminal.cwd, positionals[0]!);
    const whole = readPlan(path);
    const plan = { ...whole, groups: whole.groups.filter((one) => one.group === (group ?? one.group)) };
    if (group !== undefined && plan.groups.length === 0)
      throw new UsageError(`the plan has no group ${group}; omit --group`);
    if (options['catchUp'] && !plan.candidate)
      throw new UsageError(
        '--catch-up needs a plan with --candidate: an earlier moment would undo the newer commands',
      );
    if (!options['force']) return preview(invocation, plan);
    try {
      return await apply(invocation, plan);
    } finally {
      // An entity that was brought back and is destroyed again looks unchanged, so the plan records what is
      // done.
      writePlan(path, whole);
    }
  },
});

const isPossible = ({ obstacle }: Victim): boolean => obstacle === undefined;

function preview({ options, report }: Invocation, { groups }: Plan): void {
  const victims = groups.flatMap((group) => group.victims).filter(({ isDone }) => !isDone);
  const possible = groupLinked(victims)
    .filter((linked) => linked.every(isPossible))
    .flat()
    .filter(({ repair }) => repair !== undefined);
  const chosen = groupLinked(victims)
    .filter((linked) => linked.every(isPossible) && (options['withResults'] || !linked.some(needsDecision)))
    .flat()
    .filter(({ repair }) => repair !== undefined);
  const others = possible.length - chosen.length;
  const more = others > 0 ? `, and --with-results for ${others} more` : '';
  report(victims.map(toRecord), [
    ...formatVictims(victims),
    `Nothing was changed. Add --force to repair ${formatCount(chosen.length, 'key')}${more}.`,
  ]);
}

function apply(invocation: Invocation, plan: Plan): Promise<ExitCode> {
  const { addresses, options, terminal, timeoutMs } = invocation;
  const connection = { ...readCredentials(terminal), addresses, timeoutMs };
  const withResults = options['withResults'] === true;
  return withHistory<object>(
    { source: plan.source, options: {}, terminal },
    async (history) => {
      let results: readonly KeyResult[] = [];
      for (const planned of plan.groups.filter(({ victims }) => victims.length > 0)) {
        const client = await RepairClient.connect({ ...connection, group: planned.group }, planned.clusterId);
        try {
          const repair = new GroupRepair({ client, history, plan, planned, withResults });
          await repair.apply();
          if (options['catchUp']) await repair.catchUp();
          results = [...results, ...repair.results.values()];
        } finally {
          client.close();
        }
      }
      terminal.printOver?.('');
      return reportResults(invocation, plan, results);
    },
    'run the same command again to repair the other keys',
  );
}

function reportResults({ report }: Invocation, plan: Plan, results: readonly KeyResult[]): ExitCode {
  const repaired = results.filter(({ result }) => result.kind === 'repaired');
  const left = results.filter(({ result }) => result.kind !== 'repaired' && result.kind !== 'right');
  const ifChanged = plan.candidate ? 'run this again with --catch-up' : 'make a new plan';
  const lines = [...repaired, ...left].flatMap(({ isRecomputed, result, victim }) => {
    const name = formatName(victim);
    const details = isRecomputed
      ? ['  It has changed since the plan. The new difference:', ...formatVictim(victim).slice(1)]
      : [];
    if (result.kind === 'repaired') return [`Repaired ${name} at entry ${result.index}.`, ...details];
    const reason =
      result.kind === 'refused'
        ? result.reason
        : `it has changed since the plan, so the saved difference is out of date; ${ifChanged}`;
    return [`Skipped ${name}: ${escapeControls(reason)}.`, ...details];
  });
  for (const { isRecomputed, result, victim } of results)
    if (isRecomputed && result.kind === 'right')
      lines.push(`${formatName(victim)} has changed since the plan, and its state no longer differs.`);
  const rightCount = results.length - repaired.length - left.length;
  const right = rightCount > 0 ? ` ${formatCount(rightCount, 'key needs', 'keys need')} no repair.` : '';
  report(
    results.map(({ result, victim }) => ({ ...toRecord(victim), result })),
    [...lines, `Repaired ${formatCount(repaired.length, 'key')}, and skipped ${left.length}.${right}`],
  );
  return left.length > 0 ? EXIT.failed : EXIT.done;
}
