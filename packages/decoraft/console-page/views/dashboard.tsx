/** Shows any page of any dashboard. */
import { useState } from 'preact/hooks';
import {
  type ActionRecord,
  type DashboardField,
  type DashboardRecord,
  DATA_BROWSER,
  type PageRecord,
  type RowRecord,
  runAction,
  type TableRecord,
} from '../../src/toolkit/dashboard/index.js';
import { Badge, type Column, Dialog, formatNumber, Placeholder, Table } from '../components.js';
import { CHANGE_TIMEOUT_MS, type ViewProps } from '../connection.js';
import { settle } from '../hooks.js';
import { resolveLink, toDashboardLink } from '../links.js';
import { describeSearch, isScanning, RowControls, type RowSelection, usePage } from './dashboard-rows.js';
import { Chart, Facts, Timeline, Value } from './dashboard-values.js';
import { EditButton } from './edit.js';
import { type ProblemRow, Problems } from './overview.js';
import { ChangeRunsButton } from './runs.js';

interface Props extends ViewProps {
  readonly dashboard: DashboardRecord;
  readonly path: readonly string[];
}

const NO_SELECTION: RowSelection = { search: '' };

/** The classes of a column: see `style.css`. */
const CLASSES: Readonly<Record<NonNullable<DashboardField['type']>, string>> = {
  text: 'text',
  session: 'text',
  state: 'fit bare',
  count: 'fit count',
  duration: 'fit count',
  time: 'fit',
  date: 'fit',
  error: 'wide full',
  data: 'wide full',
};

/** Renders the buttons of actions, runs them, and reports their outcome. */
function useActions({ cluster }: Props) {
  const [confirming, setConfirming] = useState<ActionRecord | undefined>(undefined);
  const [texts, setTexts] = useState<readonly string[]>([]);
  const [isPending, setPending] = useState(false);
  const [report, setReport] = useState<{ text: string; hasFailed?: true } | undefined>(undefined);
  const [doneCount, setDoneCount] = useState(0);
  const run = async (action: ActionRecord): Promise<void> => {
    const result = await runAction(cluster, action, CHANGE_TIMEOUT_MS, texts);
    setDoneCount((count) => count + 1);
    const done = {
      text: `${action.title}: ${result === 0 || result === false ? 'nothing to change' : 'done'}`,
    };
    setReport(done);
    setTimeout(() => setReport((shown) => (shown === done ? undefined : shown)), 3_000);
  };
  const start = async (action: ActionRecord): Promise<void> => {
    if (isPending) return;
    setTexts(action.prompts?.labels.map(() => '') ?? []);
    if (action.warning || action.prompts) return setConfirming(action);
    setPending(true);
    const { error } = await settle(run(action));
    setPending(false);
    if (error) setReport({ text: `${action.title}: ${error.message}`, hasFailed: true });
  };
  const renderButtons = (actions: readonly ActionRecord[], subject?: string) =>
    actions.map((action) => (
      <button
        key={action.name}
        class={action.warning ? 'bad' : ''}
        aria-label={subject && `${action.title}: ${subject}`}
        aria-disabled={isPending}
        onClick={() => void start(action)}
      >
        {action.title}
        {(action.warning || action.prompts) && '…'}
      </button>
    ));
  const feedback = (
    <>
      {confirming && (
        <Dialog
          title={`${confirming.title}?`}
          isFinal
          onClose={() => setConfirming(undefined)}
          action={[confirming.title, () => run(confirming)]}
        >
          <p>{confirming.warning}</p>
          {confirming.prompts?.labels.map((label, at) => (
            <label>
              {label}
              <input
                value={texts[at]}
                onInput={(event) => setTexts(texts.with(at, event.currentTarget.value))}
              />
            </label>
          ))}
        </Dialog>
      )}
      {report && (
        <p class="toast" role={report.hasFailed ? 'alert' : 'status'}>
          {report.text} {report.hasFailed && <button onClick={() => setReport(undefined)}>Close</button>}
        </p>
      )}
    </>
  );
  return { doneCount, feedback, renderButtons };
}

type RenderButtons = ReturnType<typeof useActions>['renderButtons'];

/** The first column names the row, and links to its page. */
function getColumns(
  { columns, rows }: TableRecord,
  { nowMs }: PageRecord,
  dashboard: DashboardRecord,
  renderButtons: RenderButtons,
): readonly Column<RowRecord>[] {
  const shown = columns.map((field, at): Column<RowRecord> => {
    const render = ({ values }: RowRecord) => <Value field={field} value={values[field.key]} nowMs={nowMs} />;
    const classes = CLASSES[field.type ?? 'text'];
    if (at > 0) return [field.title, classes, render];
    const renderName = (row: RowRecord) => {
      const link = row.link ?? (row.path && { machine: dashboard.machine, path: row.path });
      if (!link) return render(row);
      return (
        <a class="row" href={resolveLink(link, dashboard.group)}>
          {render(row)}
        </a>
      );
    };
    return [field.title, `${classes} lead name`, renderName];
  });
  if (rows.every(({ actions }) => actions.length === 0)) return shown;
  const getName = ({ values }: RowRecord): string => String(values[columns[0]?.key ?? '']);
  return [...shown, ['Actions', 'fit buttons bare', (row) => renderButtons(row.actions, getName(row))]];
}

function describeEmpty(table: TableRecord, { filter, search }: RowSelection, isFirstPage: boolean): string {
  if (table.scan?.error) return 'The list cannot be read.';
  if (isScanning(table)) return 'Searching…';
  if (search) return `Nothing matches. This list is searched by ${describeSearch(table)}.`;
  if (filter) return 'Nothing matches.';
  return isFirstPage ? table.empty : 'No further rows.';
}

export function Dashboard(props: Props) {
  const { dashboard, dashboardService, path } = props;
  const link = toDashboardLink(dashboard, path);
  /** `ends` has the last key of each previous page of rows. */
  const first = { link, selection: NO_SELECTION, ends: [] as readonly string[] };
  const [latest, select] = useState(first);
  const { ends, selection } = latest.link === link ? latest : first;
  const { doneCount, feedback, renderButtons } = useActions(props);
  const read = (after = ends.at(-1)) =>
    dashboardService.page(dashboard.group, dashboard.machine, { ...selection, path, after });
  const { error, link: shownLink, value: page } = usePage(link, read, [selection, ends.at(-1), doneCount]);
  const isLoading = shownLink !== link;
  const next = page?.table && !isScanning(page.table) ? page.table.next : undefined;
  const problems = listProblems(dashboard);
  return (
    <>
      <div class="heading">
        <h1>
          {[dashboard.title, ...path].map((name, depth) =>
            depth === path.length ? (
              <span>{name}</span>
            ) : (
              <a href={toDashboardLink(dashboard, path.slice(0, depth))}>{name}</a>
            ),
          )}
        </h1>
        {page && !isLoading && (
          <div class="toolbar">
            {renderButtons(page.actions)}
            {dashboard.hasRuns && path.length < 2 && (
              <ChangeRunsButton cluster={props.cluster} machine={dashboard.machine} />
            )}
            {dashboard.machine === DATA_BROWSER.machine && !page.table?.scan && (
              <EditButton key={link} {...props} />
            )}
          </div>
        )}
        {path.length === 0 && <p class="muted">{dashboard.description}</p>}
      </div>
      {page && (error ?? page.isStale) && (
        <p class="notice warn">
          The values may be old. {error?.message ?? 'The leader has not confirmed them.'}
        </p>
      )}
      {path.length === 0 && problems.length > 0 && <Problems problems={problems} />}
      {error?.code === 'NotFound' ? (
        <p class="card empty">{error.message.replace('NotFound: ', '')}</p>
      ) : (
        !page && <Placeholder source={{ error }} />
      )}
      {page && (
        <section inert={isLoading}>
          <Facts facts={page.facts} group={dashboard.group} nowMs={page.nowMs} />
          {page.chart && <Chart chart={page.chart} />}
          {page.timeline.length > 0 && <Timeline bars={page.timeline} />}
          {page.tabs.length > 0 && (
            <div class="tabs">
              {page.tabs.map(({ count, isCurrent, path: target, title, tone }) => (
                <a href={toDashboardLink(dashboard, target)} aria-current={isCurrent && 'true'}>
                  {title}{' '}
                  {count !== undefined && (
                    <Badge tone={(count > 0 && tone) || 'plain'}>{formatNumber(count)}</Badge>
                  )}
                </a>
              ))}
            </div>
          )}
          {page.table?.isSearchable && (
            <RowControls
              table={page.table}
              selection={selection}
              onChange={(change) => select({ link, selection: { ...selection, ...change }, ends: [] })}
            />
          )}
          {page.table && (
            <Table
              class={page.table.scan ? 'flexible fields' : 'flexible'}
              rows={page.table.rows}
              getKey={({ key }) => key}
              columns={getColumns(page.table, page, dashboard, renderButtons)}
            >
              {describeEmpty(page.table, selection, ends.length === 0)}
            </Table>
          )}
          {(next !== undefined || ends.length > 0) && (
            <div class="toolbar">
              <button
                disabled={ends.length === 0}
                onClick={() => select({ link, selection, ends: ends.slice(0, -1) })}
              >
                Previous
              </button>
              <button
                disabled={next === undefined || next === ends.at(-1)}
                onClick={() => select({ link, selection, ends: [...ends, next!] })}
              >
                Next
              </button>
            </div>
          )}
        </section>
      )}
      {feedback}
    </>
  );
}

/** Ends with one row for the problems that are only counted. */
function listProblems(dashboard: DashboardRecord): readonly ProblemRow[] {
  const { problemCount, problems } = dashboard;
  const rows = problems.map(({ message, path, subject, tone }) => ({
    tone,
    subject,
    message,
    link: toDashboardLink(dashboard, path),
  }));
  const more = problemCount - rows.length;
  if (more === 0) return rows;
  return [
    ...rows,
    {
      tone: 'warn',
      subject: '',
      message: `and ${formatNumber(more)} more`,
      link: toDashboardLink(dashboard),
    },
  ];
}
