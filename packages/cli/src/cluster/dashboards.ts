import { escapeControls } from 'decoraft/internal/base';
import type { Command } from 'commander';
import { type Cluster, DecoraftError } from 'decoraft/client';
import {
  type Cell,
  DASHBOARD_SERVICE,
  type DashboardField,
  type DashboardRecord,
  DashboardsClient,
  formatDuration,
  formatRelativeTime,
  type PageRecord,
  runAction,
  type TableRecord,
} from 'decoraft/internal/dashboard';
import { getRootGroup } from 'decoraft/internal/protocol';
import { EXIT, type ExitCode, UsageError } from '../command.js';
import { alignPairs, formatCount, formatNumber, formatTable } from '../output.js';
import { defineClusterCommand, type Invocation, withCluster } from './cluster-command.js';

const MAX_CELL_WIDTH = 60;
const NEXT_STEPS = {
  NotFound: 'Omit the last argument or the action to see the choices.',
  Unimplemented: 'Check --group. Only nodes from `startNode` serve dashboards.',
};

/** A command for the dashboard of a ready-made machine. */
interface Shortcut {
  /** The title of the dashboard. */
  readonly title: string;
  readonly description: string;
  /** The names and descriptions of the parts of a path. */
  readonly path: Readonly<Record<string, string>>;
  /** The names and descriptions of the actions. */
  readonly actions: Readonly<Record<string, string>>;
}

export const queuesCommand = defineShortcut({
  title: 'Queues',
  description:
    'Lists the queues and their problems, or shows one queue, its items in one state, or one item. Actions run without a confirmation.',
  path: {
    queue: 'The name of a queue.',
    'state-or-id': 'ready, delivered, delayed, failed, or the ID of an item.',
  },
  actions: {
    retry: 'Retry a failed item, or all failed items of a queue.',
    remove: 'Remove an item, or with the state `failed` all failed items.',
    promote: 'End the delay of an item.',
    pause: 'Stop the deliveries of a queue.',
    resume: 'Continue the deliveries of a queue.',
  },
});

export const cronCommand = defineShortcut({
  title: 'Schedules',
  description: 'Lists the schedules and their problems, or shows the latest runs of one.',
  path: { schedule: 'The name of a schedule.' },
  actions: {
    run: 'Request one additional run now.',
    pause: 'Start no further runs.',
    resume: 'Start runs again.',
    remove: 'Remove the schedule and its history.',
  },
});

export const locksCommand = defineShortcut({
  title: 'Locks',
  description: 'Lists the locks that are held or awaited, or shows the holder and the waiters of one.',
  path: { lock: 'The name of a lock.' },
  actions: {},
});

export const dashboardCommand = defineClusterCommand({
  description:
    'Lists the problems of all machines with a dashboard, and exits with 1 if there are any. With the name ' +
    'of a machine, shows a page of its dashboard.',
  nextSteps: NEXT_STEPS,
  define: (command) =>
    addPageOptions(command.argument('[machine]').argument('[path...]')).option(
      '--action <name>',
      'Run an action of the page.',
    ),
  run: (invocation) =>
    withDashboards(invocation, (source, dashboards) => {
      const { options, positionals } = invocation;
      const [machine, ...path] = positionals;
      const action = options['action'] as string | undefined;
      if (machine !== undefined) return open(source, select(dashboards, 'dashboard', machine), path, action);
      if (action !== undefined) throw new UsageError('--action needs the name of a machine');
      return printOverview(invocation, dashboards);
    }),
});

function defineShortcut({ actions, description, path, title }: Shortcut) {
  return defineClusterCommand({
    description,
    nextSteps: NEXT_STEPS,
    define(command) {
      for (const [name, help] of Object.entries(path)) command.argument(`[${name}]`, help);
      for (const [name, help] of Object.entries(actions)) command.option(`--${name}`, help);
      addPageOptions(command).option(
        '--machine <name>',
        'The machine, if the nodes host several of this kind.',
      );
    },
    async run(invocation) {
      const { options, positionals } = invocation;
      const [action, other] = Object.keys(actions).filter((name) => options[name]);
      if (other) throw new UsageError(`--${action} and --${other} exclude each other; pass one`);
      if (action && positionals.length === 0)
        throw new UsageError(`--${action} needs the name of a ${Object.keys(path)[0]}`);
      await withDashboards(invocation, (source, dashboards) => {
        const fitting = dashboards.filter((dashboard) => dashboard.title === title);
        const machine = options['machine'] as string | undefined;
        return open(source, select(fitting, title.toLowerCase(), machine), positionals, action);
      });
    },
  });
}

function addPageOptions(command: Command): Command {
  return command
    .option('--search <text>', 'List only the names that contain this text.')
    .option('--after <key>', 'List the next 50 rows after this key, which the previous output names.');
}

interface Source {
  readonly invocation: Invocation;
  readonly cluster: Cluster;
  readonly service: DashboardsClient;
}

function withDashboards(
  invocation: Invocation,
  work: (source: Source, dashboards: readonly DashboardRecord[]) => ExitCode | Promise<void>,
): Promise<ExitCode | void> {
  const { group, timeoutMs } = invocation;
  return withCluster(invocation, async (cluster) => {
    const service = new DashboardsClient(cluster, DASHBOARD_SERVICE, { timeoutMs });
    const dashboards = (await service.list()).filter((each) => each.group === (group ?? each.group));
    if (group !== undefined && dashboards.length === 0)
      throw new UsageError(`the node has no dashboard in group ${group}; omit --group to search all groups`);
    return work({ invocation, cluster, service }, dashboards);
  });
}

function select(
  dashboards: readonly DashboardRecord[],
  noun: string,
  name: string | undefined,
): DashboardRecord {
  const [found, other] = dashboards.filter(({ machine }) => machine === (name ?? machine));
  if (found && !other) return found;
  if (dashboards.length === 0)
    throw new UsageError(`the node hosts no machine with ${noun}; check --addresses`);
  const choices = dashboards.map(({ group, machine }) => `${machine} (--group ${group})`).join(', ');
  if (!found) throw new UsageError(`there is no machine ${name} with ${noun}; choose one of ${choices}`);
  const option = name === undefined ? '--machine' : '--group';
  throw new UsageError(`several machines have ${noun}; choose one with ${option}: ${choices}`);
}

/** Prints a page, or runs one of its actions. */
async function open(
  { cluster, invocation, service }: Source,
  dashboard: DashboardRecord,
  path: readonly string[],
  actionName: string | undefined,
): Promise<void> {
  const { options, report, terminal, timeoutMs } = invocation;
  const { after, search } = options as { readonly after?: string; readonly search?: string };
  const { group, machine } = dashboard;
  const page = await service.page(group, machine, { path, after, search });
  if (page.isStale) terminal.printError('The values may be old: the leader has not confirmed them.');
  if (actionName === undefined) return printPage(invocation, page, path.length === 0 ? dashboard : undefined);
  const action = page.actions.find(({ name }) => name === actionName);
  const subject = path.join(' ') || machine;
  if (!action) {
    const offered = page.actions.map(({ name }) => name).join(', ') || 'none';
    throw new DecoraftError(
      'NotFound',
      `${subject} has no action ${actionName} now; its actions: ${offered}`,
    );
  }
  const result = await runAction(cluster.group(getRootGroup(group)), action, timeoutMs);
  const outcome = result === 0 || result === false ? 'nothing to change' : 'done';
  const count = action.repeats && result !== 0 ? ` (${formatNumber(Number(result))})` : '';
  report({ action: actionName, path, result }, [`${subject}: ${action.title}: ${outcome}${count}.`]);
}

function printOverview({ report }: Invocation, dashboards: readonly DashboardRecord[]): ExitCode {
  const lines = dashboards.flatMap((dashboard) => {
    const { figures, group, machine, title } = dashboard;
    const values = figures.map((figure) => `${figure.title} ${formatCell(figure, figure.value, 0)}`);
    return [`${title} (${group}/${machine})  ${values.join(', ')}`, ...formatProblems(dashboard)];
  });
  const count = dashboards.reduce((sum, { problemCount }) => sum + problemCount, 0);
  const verdict = count === 0 ? 'Nothing needs attention.' : `${formatCount(count, 'problem')}.`;
  report(dashboards, dashboards.length === 0 ? ['No machine has a dashboard.'] : [...lines, verdict]);
  return count === 0 ? EXIT.done : EXIT.failed;
}

function formatProblems({ problemCount, problems }: DashboardRecord): readonly string[] {
  const lines = problems.map(({ message, subject, tone }) =>
    escapeControls(`${tone === 'bad' ? 'error  ' : 'warning'}  ${subject && `${subject}: `}${message}`),
  );
  const more = problemCount - problems.length;
  return more > 0 ? [...lines, `and ${formatNumber(more)} more`] : lines;
}

/** @param dashboard Adds its problems, because their rows may be on any page. */
export function printPage(
  { report }: Invocation,
  page: PageRecord,
  dashboard: DashboardRecord | undefined,
): void {
  const { actions, chart, facts, isStale, nowMs, table, tabs } = page;
  const pairs = [
    ...facts.map((fact) => [fact.title, formatFact(fact, nowMs)] as const),
    ...(chart ? [[chart.title, formatTotals(chart)] as const] : []),
  ];
  const tabTexts = tabs.map(({ count, isCurrent, title }) => {
    const text = count === undefined ? title : `${title} ${formatNumber(count)}`;
    return isCurrent ? `[${text}]` : text;
  });
  const blocks = [
    alignPairs(pairs),
    tabs.length > 0 ? [tabTexts.join('  ')] : [],
    table ? formatRows(table, nowMs) : [],
    dashboard ? formatProblems(dashboard) : [],
    actions.length > 0 ? [`Actions: ${actions.map(({ name }) => name).join(', ')}`] : [],
  ];
  const data = {
    nowMs,
    isStale,
    facts: Object.fromEntries(facts.map(({ title, value }) => [title, value])),
    chart,
    tabs: tabs.map(({ count, isCurrent, path }) => ({ path, count, isCurrent })),
    rows: table?.rows.map(({ path, values }) => ({ ...values, path })),
    next: table?.next,
    actions: actions.map(({ name }) => name),
    problems: dashboard?.problems,
    problemCount: dashboard?.problemCount,
  };
  const texts = blocks.filter((lines) => lines.length > 0).map((lines) => lines.join('\n'));
  report(data, [texts.join('\n\n')]);
}

function formatFact(fact: PageRecord['facts'][number], nowMs: number): string {
  const { type, value } = fact;
  if (typeof value === 'string') return value.split('\n').map(escapeControls).join('\n    ');
  const exact = type === 'time' ? new Date(Number(value)).toJSON() : undefined;
  return `${formatCell(fact, value, nowMs)}${exact ? ` (${exact})` : ''}`;
}

function formatTotals({ series, stepMs }: NonNullable<PageRecord['chart']>): string {
  const totals = series.map(
    ({ title, values }) => `${formatNumber(values.reduce((sum, value) => sum + value, 0))} ${title}`,
  );
  return `${totals.join(', ')} in ${formatDuration(stepMs * (series[0]?.values.length ?? 0))}`;
}

function formatRows({ columns, empty, next, rows }: TableRecord, nowMs: number): readonly string[] {
  if (rows.length === 0 && next === undefined) return [empty];
  const lines = formatTable(
    columns.map(({ title, type }) => ({
      title: title.toUpperCase(),
      align: type === 'count' || type === 'duration' ? 'right' : 'left',
    })),
    rows.map(({ values }) => columns.map((column) => formatCell(column, values[column.key], nowMs))),
  );
  return next === undefined ? lines : [...lines, `More with: --after ${quote(next)}`];
}

function formatCell({ type }: DashboardField, value: Cell, nowMs: number): string {
  if (value === undefined) return '-';
  if (typeof value === 'string') {
    const text = escapeControls(value.replaceAll('\n', ' '));
    return text.length > MAX_CELL_WIDTH ? `${text.slice(0, MAX_CELL_WIDTH - 1)}…` : text;
  }
  if (type === 'date') return new Date(value).toJSON() ?? '-';
  if (type === 'time') return formatRelativeTime(value, nowMs);
  return type === 'duration' ? formatDuration(value) : formatNumber(value);
}

/** Quotes for a POSIX shell. */
function quote(text: string): string {
  return /^[\w.:/]+$/.test(text) ? text : `'${escapeControls(text).replaceAll("'", String.raw`'\''`)}'`;
}
