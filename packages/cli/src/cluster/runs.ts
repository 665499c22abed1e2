/**
 * `decoraft work runs`. The console shares the pages of a run, and `RunControl`, which selects and changes runs.
 */
import { Argument, InvalidArgumentError, Option } from 'commander';
import { type Cluster, DecoraftError } from 'decoraft/client';
import { escapeControls } from 'decoraft/internal/base';
import { DASHBOARD_SERVICE, DashboardsClient, type PageRecord } from 'decoraft/internal/dashboard';
import {
  type ChangeReport,
  CONSEQUENCES,
  describeReport,
  type FoundRun,
  getRunReason,
  isSignal,
  RUN_STATES,
  type RunChange,
  RunControl,
  type RunFilter,
} from 'decoraft/internal/features/workflows';
import { EXIT, type ExitCode, parseText, UsageError } from '../command.js';
import { formatTable } from '../output.js';
import { defineClusterCommand, type Invocation, withCluster } from './cluster-command.js';
import { printPage } from './dashboards.js';
import { useAdmin } from './groups.js';
import { type Choice, readChoices, selectChoice, toCall } from './machines.js';

const FILTERS = ['state', 'release', 'prefix', 'reason'];

/**
 * The options that each action takes. Any other is refused, because the operator would rely on its effect.
 */
const ACTIONS = {
  list: [...FILTERS, 'limit'],
  show: ['step', 'after'],
  pause: FILTERS,
  resume: FILTERS,
  upgrade: [...FILTERS, 'ignoreArguments'],
  restart: [...FILTERS, 'ignoreArguments', 'step'],
  cancel: FILTERS,
  abort: FILTERS,
  terminate: FILTERS,
  resolve: ['step'],
  signal: [] as string[],
};
type Action = keyof typeof ACTIONS;

const DEFAULT_LIMIT = 50;
const ADD_FORCE = 'Nothing was changed. Add --force to do it.';

interface Options extends Partial<RunFilter> {
  readonly step?: number;
  readonly limit?: number;
  readonly after?: string;
  readonly ignoreArguments?: true;
  readonly force?: true;
}

/** The workflow that the command line names. */
interface Target {
  readonly invocation: Invocation;
  readonly options: Options;
  readonly cluster: Cluster;
  readonly machine: Choice['machine'];
  /** The operations of the workflow. */
  readonly choices: readonly Choice[];
  readonly control: RunControl;
}

export const runsCommand = defineClusterCommand({
  description:
    'Lists, shows and repairs the runs of a workflow, in all parts of its group. An action applies to the run ' +
    'with the ID, or to all runs that match the filters. `upgrade` moves runs to the active release, also after ' +
    'a rollback. Without --force, a change is a dry run, except to pause, resume, retry or signal one run. ' +
    'Exits with 1 if a run refuses.',
  define: (command) =>
    command
      .addArgument(new Argument('<action>', 'The action.').choices(Object.keys(ACTIONS)))
      .argument('<workflow>', 'The registered name.')
      .argument('[id]', 'The ID of one run.')
      .argument(
        '[values...]',
        'For resolve: retry, fail, complete RESULT or reject CODE. For signal: its name and arguments.',
      )
      .addOption(
        new Option('--state <state>', 'Filter; by default open: running or paused.').choices(RUN_STATES),
      )
      .option('--release <number>', 'Filter: open runs on this release.', parseNumber)
      .option('--prefix <text>', 'Filter: the start of the ID.', parseText)
      .option('--reason <text>', 'Filter: a part of the reason of the pause, or of the error.', parseText)
      .option('--step <number>', 'The step to show, to resolve, or to restart from.', parseNumber)
      .option('--ignore-arguments', 'Accept code that would have passed other arguments to a recorded step.')
      .option('--limit <count>', `The most runs to list. Default: ${DEFAULT_LIMIT}.`, parseNumber)
      .option('--after <step>', 'Show the steps after this one.')
      .option('--force', 'Confirms the change.'),
  nextSteps: {
    NotFound: '`decoraft work runs list WORKFLOW` lists the open runs.',
    InvalidArgument: 'Try `decoraft work runs --help`.',
    CommandRejected: 'The run is unchanged. `decoraft work runs show WORKFLOW ID` shows its steps.',
    Indeterminate:
      'The change may have been made. Check with `decoraft work runs show` or `decoraft work runs list`.',
  },
  run(invocation) {
    const [action, workflow, id, ...values] = invocation.positionals as [Action, string, ...string[]];
    checkUsage(action, id, values, invocation.options);
    return withCluster(invocation, async (cluster) => {
      const target = await findTarget(cluster, invocation, workflow);
      if (action === 'list') return list(target);
      if (action === 'show') return show(target, id!);
      if (action === 'resolve') return resolveStep(target, id!, values);
      if (action === 'signal') return sendSignal(target, id!, values);
      return id === undefined ? changeAll(target, action) : changeOne(target, id, action);
    });
  },
});

function parseNumber(text: string): number {
  if (/^\d+$/.test(text)) return Number(text);
  throw new InvalidArgumentError('It must be a whole number.');
}

function checkUsage(
  action: Action,
  id: string | undefined,
  values: readonly string[],
  options: Invocation['options'],
): void {
  const given = Object.values(ACTIONS)
    .flat()
    .filter((name) => options[name] !== undefined);
  const foreign = given.find((name) => !ACTIONS[action].includes(name));
  if (foreign)
    throw new UsageError(`${action} does not take --${foreign.replace(/[A-Z]/, '-$&').toLowerCase()}`);
  if (values.length > 0 && action !== 'resolve' && action !== 'signal')
    throw new UsageError(`${action} takes one ID, but also got ${values.join(' ')}`);
  if ((action === 'restart' || action === 'resolve') && !given.includes('step'))
    throw new UsageError(`${action} needs --step, with a number from \`decoraft work runs show\``);
  const hasFilter = FILTERS.some((name) => given.includes(name));
  if (id !== undefined && action === 'list') throw new UsageError(`list takes no ID; pass --prefix ${id}`);
  if (id !== undefined && hasFilter) throw new UsageError('pass either an ID or filters');
  // An unset shell variable in place of the ID must not select all runs.
  if (id === undefined && !hasFilter && action !== 'list') {
    const alternative = ACTIONS[action].includes('state') ? ', or a filter such as --state paused' : '';
    throw new UsageError(`${action} needs the ID of a run${alternative}`);
  }
}

async function findTarget(main: Cluster, invocation: Invocation, workflow: string): Promise<Target> {
  const all = await readChoices(main, invocation);
  const workflows = all.filter(({ operation }) => operation.name === 'resolveStep');
  const names = workflows.map(({ machine }) => machine.name);
  if (!names.includes(workflow))
    throw new UsageError(`there is no workflow ${workflow}; the node has: ${names.join(', ') || 'none'}`);
  const { machine } = selectChoice(workflows, 'cmd', `${workflow}.resolveStep`);
  const cluster = main.group(machine.group);
  const choices = all.filter((choice) => choice.machine === machine);
  const control = new RunControl(cluster, workflow, invocation.timeoutMs);
  return { invocation, options: invocation.options, cluster, machine, choices, control };
}

function toFilter({ prefix, reason, release, state = 'open' }: Options): RunFilter {
  return { prefix, reason, release, state };
}

function toChange({ force, ignoreArguments, step }: Options, action: RunChange['action']): RunChange {
  return { action, step, ignoresArguments: ignoreArguments, isDryRun: !force };
}

async function list({ control, invocation, options }: Target): Promise<void> {
  const { limit = DEFAULT_LIMIT } = options;
  const filter = toFilter(options);
  const found: FoundRun[] = [];
  for await (const batch of control.find(filter)) {
    found.push(...batch);
    if (found.length > limit) break;
  }
  const runs = found.slice(0, limit);
  const hasMore = found.length > limit;
  const table = formatTable(
    ['RUN', 'STATE', 'STARTED', 'STEP OR REASON'].map((title) => ({ title })),
    runs.map(({ id, status }) => {
      const detail = status.state === 'running' ? status.step : getRunReason(status);
      return [id, status.state, new Date(status.startedMs).toISOString(), detail].map(escapeControls);
    }),
  );
  const lines = found.length === 0 ? [`No ${filter.state} run matches.`] : table;
  invocation.report({ runs, hasMore }, hasMore ? [...lines, 'More runs match; raise --limit.'] : lines);
}

/** Follows the links from the root of a split group to the part that has the run. */
async function show(target: Target, id: string): Promise<void> {
  const { invocation, machine, options } = target;
  const path = options.step === undefined ? ['runs', id] : ['runs', id, `${options.step}`];
  const visited = new Set<string>();
  let { group } = machine;
  while (!visited.has(group)) {
    visited.add(group);
    const page = await readPage(target, group, path);
    const next = page.facts[0]?.link?.group;
    // The names of the page's actions are those of `decoraft machine dashboard`.
    if (next === undefined) return printPage(invocation, { ...page, actions: [], tabs: [] }, undefined);
    group = next;
  }
  throw new DecoraftError('Unavailable', `a split is moving the run ${id}; repeat this command`);
}

/** Reads from a member of the group, which the given addresses need not include. */
async function readPage(target: Target, group: string, path: readonly string[]): Promise<PageRecord> {
  const { cluster, invocation, machine, options } = target;
  const { view } = await useAdmin(invocation, group, (admin) => admin.survey());
  const host = view.members.find(({ id }) => id === view.id);
  const { timeoutMs } = invocation;
  const service = new DashboardsClient(host ? cluster.node(host.address) : cluster, DASHBOARD_SERVICE, {
    timeoutMs,
  });
  return service.page(group, machine.name, { path, after: options.after });
}

async function changeOne(
  { control, invocation, options }: Target,
  id: string,
  action: RunChange['action'],
): Promise<void> {
  const isDryRun = !options.force && action !== 'pause' && action !== 'resume';
  const isOpen = await control.change(id, { ...toChange(options, action), isDryRun });
  if (!isOpen) throw new DecoraftError('NotFound', `the run ${id} has ended, or has not started`);
  const lines = isDryRun
    ? [`${id}: ${action} is possible.`, ...describeDryRun(action)]
    : [`${id}: ${action}: done.`];
  invocation.report({ action, id, isDryRun }, lines);
}

async function changeAll(
  { control, invocation, options }: Target,
  action: RunChange['action'],
): Promise<ExitCode> {
  const { report, terminal } = invocation;
  const change = toChange(options, action);
  let totals: ChangeReport = { accepted: 0, ended: 0, refused: [] };
  try {
    for await (const latest of control.changeAll(toFilter(options), change)) {
      totals = latest;
      terminal.printOver?.(`${totals.accepted} accepted, ${totals.refused.length} refused`);
    }
  } catch (thrown) {
    if (totals.accepted > 0)
      terminal.printError(`Stopped after ${totals.accepted} runs; repeat the command.`);
    throw thrown;
  } finally {
    terminal.printOver?.('');
  }
  const lines = describeReport(totals, change).map(escapeControls);
  const { isDryRun } = change;
  report({ action, isDryRun, ...totals }, isDryRun ? [...lines, ...describeDryRun(action)] : lines);
  return totals.refused.length === 0 ? EXIT.done : EXIT.failed;
}

function describeDryRun(action: Action): readonly string[] {
  const consequences: Partial<Record<Action, string>> = CONSEQUENCES;
  const consequence = consequences[action];
  return consequence ? [consequence, ADD_FORCE] : [ADD_FORCE];
}

async function resolveStep(target: Target, id: string, values: readonly string[]): Promise<void> {
  const { choices, cluster, invocation, machine, options } = target;
  const [resolution, outcome] = values;
  if (resolution === 'reject' && outcome === undefined)
    throw new UsageError('reject needs the code of the error');
  const choice = selectChoice(choices, 'cmd', `${machine.name}.resolveStep`);
  const call = toCall(choice, [id, `${options.step}`, ...values]);
  const isDryRun = !options.force && resolution !== 'retry';
  if (isDryRun) await show(target, id);
  else await cluster.command(call, { timeoutMs: invocation.timeoutMs });
  const lines = isDryRun ? describeDryRun('resolve') : [`${id}: ${resolution} step ${options.step}: done.`];
  invocation.report({ action: 'resolve', id, isDryRun }, lines);
}

async function sendSignal(
  target: Target,
  id: string,
  [name = '', ...texts]: readonly string[],
): Promise<void> {
  const { choices, cluster, invocation, machine } = target;
  const signals = choices.filter(({ operation }) => isSignal(operation));
  if (signals.length === 0) throw new UsageError(`${machine.name} has no method with @signal`);
  const call = toCall(selectChoice(signals, 'cmd', `${machine.name}.${name}`), [id, ...texts]);
  const result = await cluster.command(call, { timeoutMs: invocation.timeoutMs });
  invocation.report({ action: 'signal', id, result }, [`${id}: sent ${name}.`]);
}
