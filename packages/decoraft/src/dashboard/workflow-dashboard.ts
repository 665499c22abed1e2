/**
 * The console's pages for a workflow, which every workflow has without code of its own: lists of runs, one run with its
 * steps, and one step. A list finds its runs in an index, and only loads the runs that it shows.
 */
import { assertInvariant, keyToBytes } from '../base/index.js';
import { type MachineId, type RunError, type RunState, type RunStatus, toJson } from '../protocol/index.js';
import { decodeValue } from '../rpc/index.js';
import {
  getStuckMs,
  isPending,
  type Journal,
  type RegisteredMachine,
  type Replica,
  type Step,
} from '../state-machine/index.js';
import type {
  AnyMachine,
  Dashboard,
  DashboardAction,
  DashboardPage,
  DashboardRequest,
  DashboardSubject,
} from './dashboard.js';
import { describeOtherParts, redirectToPart } from './data-browser.js';
import { formatDuration } from './presentation.js';
import type { DashboardTone } from './records.js';
import { MAX_PROBLEMS } from './survey.js';

type Page = DashboardPage<AnyMachine>;
type Action = DashboardAction<AnyMachine>;
type Tab = RunState | 'stuck';

/** The runs on one page of a list. */
interface Selection {
  readonly ids: readonly string[];
  /** The `after` of the next page. `undefined` on the last page. */
  readonly next: string | undefined;
}

/** The limit on the stuck runs that are listed and counted. While a service is down, every run may be stuck. */
const MAX_STUCK = 1_000;

/** The first part of the path of a run's page. */
const RUNS = 'runs';
const TABS: Readonly<Record<Tab, string>> = {
  running: 'Running',
  stuck: 'Stuck',
  paused: 'Paused',
  completed: 'Completed',
  failed: 'Failed',
  cancelled: 'Cancelled',
  terminated: 'Terminated',
};
const TONES: Readonly<Record<string, DashboardTone>> = {
  completed: 'good',
  retrying: 'warn',
  stuck: 'bad',
  failed: 'bad',
};
const STATE = { title: 'State', type: 'state', tones: TONES } as const;
const STARTED = { title: 'Started', type: 'time' } as const;
const DURATION = { title: 'Duration', type: 'duration' } as const;
const FAILURES = { title: 'Failed attempts', type: 'count', tone: 'warn' } as const;
const RESULT = { title: 'Result', type: 'data' } as const;
const ERROR = { title: 'Error', type: 'error' } as const;
const RUN_COLUMNS = {
  id: { title: 'Run' },
  state: STATE,
  startedMs: STARTED,
  durationMs: DURATION,
  step: { title: 'Waits for' },
  result: RESULT,
  error: ERROR,
};
const STEP_COLUMNS = {
  title: { title: 'Step' },
  state: STATE,
  offsetMs: { title: 'Start', type: 'duration' },
  durationMs: DURATION,
  failures: FAILURES,
  result: RESULT,
  error: { ...ERROR, title: 'Last error' },
} as const;

/** Serves the paths `[TAB]` for a list, `['runs', ID]` for a run, and `['runs', ID, NUMBER]` for one of its steps. */
export class WorkflowDashboard implements Dashboard<AnyMachine> {
  readonly title: string;
  readonly description =
    'The runs of this workflow. A search selects runs in any state by the start of their ID.';
  readonly metrics = {
    stuck: {
      name: 'decoraft_workflow_stuck_runs',
      help: `Runs with a step that is a minute overdue, up to ${MAX_STUCK}.`,
      title: 'Stuck runs',
      tone: 'bad',
    },
  } as const;
  readonly #replica: Replica;
  readonly #machine: MachineId;

  constructor(replica: Replica, { id, table }: RegisteredMachine) {
    this.title = table.machine;
    this.#replica = replica;
    this.#machine = id;
  }

  async *survey(_queries: unknown, nowMs: number): AsyncIterable<DashboardSubject> {
    yield* this.#listStuck(nowMs).map((id, at): DashboardSubject => {
      // The console shows the first problems, and only counts the others. So the other runs need not be loaded.
      const journal = at < MAX_PROBLEMS ? this.#findJournal(id) : undefined;
      const message = journal ? describeStuckRun(journal, nowMs) : '';
      return { name: id, values: { stuck: 1 }, problems: [{ tone: 'bad', message, path: [RUNS, id] }] };
    });
  }

  async page(_queries: unknown, request: DashboardRequest): Promise<Page | undefined> {
    const [section = RUNS, id, stepNumber, extra] = request.path;
    if (id === undefined) {
      const tab = section === RUNS ? 'running' : section;
      return isTab(tab) ? this.#showList(tab, request) : undefined;
    }
    if (section !== RUNS || extra !== undefined) return undefined;
    const journal = this.#findJournal(id);
    // A split may have moved the run to another group.
    if (!journal) return redirectToPart(this.#replica.split, id);
    if (stepNumber === undefined) return showRun(id, journal, request);
    return showStep(id, journal, Number(stepNumber), request.nowMs);
  }

  #showList(tab: Tab, request: DashboardRequest): Page {
    const { nowMs, search } = request;
    const stuckIds = this.#listStuck(nowMs);
    const { ids, next } = this.#selectRuns(tab, stuckIds, request);
    const rows = ids.flatMap((id) => {
      // A search also finds entities that only keep signals for a run that has not started. They have no journal.
      const journal = this.#findJournal(id);
      return journal ? { key: id, path: [RUNS, id], values: { id, ...summarizeRun(journal, nowMs) } } : [];
    });
    const usedColumns = Object.entries(RUN_COLUMNS).filter(([key]) =>
      rows.some(({ values }) => key in values),
    );
    const isCountCapped = stuckIds.length === MAX_STUCK;
    return {
      facts: [
        {
          title: 'Stuck runs',
          value: isCountCapped ? `${MAX_STUCK.toLocaleString('en')} or more` : undefined,
        },
        { title: 'Further runs in', value: describeOtherParts(this.#replica.split) },
      ],
      tabs: Object.entries(TABS).map(([name, title]) => ({
        title,
        path: [name],
        isCurrent: name === tab && search === '',
        ...(name === 'stuck' && { count: stuckIds.length, tone: 'bad' }),
      })),
      table: {
        columns: Object.fromEntries(usedColumns),
        rows,
        next,
        isSearchable: true,
        empty: `No ${search ? 'such' : tab} runs.`,
      },
    };
  }

  /** Returns the runs for one page of a list. A search ignores the tab, and finds runs in any state. */
  #selectRuns(tab: Tab, stuckIds: readonly string[], { after, limit, search }: DashboardRequest): Selection {
    const { machines, workflows } = this.#replica;
    if (search !== '') {
      const found = machines.inspect(this.#machine)?.entities?.listKeys(search, after ?? '') ?? [];
      return takePage(found, limit);
    }
    if (tab === 'stuck') {
      const start = stuckIds.indexOf(after ?? '') + 1;
      return takePage(stuckIds.slice(start), limit);
    }
    const newestFirst = { prefix: [tab], reverse: true, after, limit };
    const { items, next } = workflows.readPage(this.#machine, 'byState', newestFirst);
    return { ids: items.map(({ entity }) => entity), next };
  }

  #listStuck(nowMs: number): readonly string[] {
    const ids: string[] = [];
    for (const id of this.#replica.workflows.listStuck(this.#machine, nowMs)) {
      ids.push(id);
      if (ids.length === MAX_STUCK) break;
    }
    return ids;
  }

  #findJournal(id: string): Journal | undefined {
    return this.#replica.workflows.findJournal(this.#machine, id);
  }
}

function isTab(name: string): name is Tab {
  return Object.hasOwn(TABS, name);
}

function takePage(ids: readonly string[], limit: number): Selection {
  return { ids: ids.slice(0, limit), next: ids.length > limit ? ids[limit - 1] : undefined };
}

/** Returns the message for the list of problems. It names the oldest step that is stuck. */
function describeStuckRun({ steps }: Journal, nowMs: number): string {
  const step = steps.filter(isPending).find((pending) => isStuck(pending, nowMs));
  assertInvariant(step !== undefined, 'a stuck run has a stuck step');
  const { lastFailure } = getAttempts(step);
  const summary = `Stuck at ${step.name} for ${formatDuration(nowMs - step.startedMs)}`;
  return lastFailure ? `${summary}: ${lastFailure}` : summary;
}

/** Returns the values for the {@link RUN_COLUMNS} that apply to a run in its state. */
function summarizeRun({ status, stuckMs }: Journal, nowMs: number) {
  const { startedMs, state } = status;
  if (state === 'running')
    return {
      state: stuckMs <= nowMs ? 'stuck' : state,
      startedMs,
      durationMs: nowMs - startedMs,
      step: status.step,
    };
  if (state === 'paused') return { state, startedMs, durationMs: nowMs - startedMs, error: status.reason };
  const outcome = state === 'completed' ? { result: status.result } : { error: formatError(status.error) };
  return { state, startedMs, durationMs: status.endedMs - startedMs, ...outcome };
}

/** Returns the page of a run. `after` is the number of the last step on the previous page. */
function showRun(id: string, journal: Journal, { after = '-1', limit, nowMs }: DashboardRequest): Page {
  const { args, order, principal, release, status, steps } = journal;
  const run = summarizeRun(journal, nowMs);
  const isCancelled = order.includes('cancel');
  const remaining = [...steps.entries()].filter(([number]) => number > Number(after));
  const rows = remaining.slice(0, limit).map(([number, step]) => ({
    key: `${number}`,
    path: [RUNS, id, `${number}`],
    values: summarizeStep(status, number, step, nowMs),
    actions: listStepActions(id, status, number, step),
  }));
  const bars = rows.map(({ values: { durationMs, offsetMs, state, title } }) => ({
    title,
    offsetMs,
    durationMs,
    tone: TONES[state],
  }));
  return {
    actions: status.state === 'running' && !isCancelled ? [createCancelAction(id)] : [],
    facts: [
      { title: 'Run', value: id },
      { ...STATE, value: run.state },
      { title: 'Cancellation', value: isCancelled ? 'requested' : undefined },
      { ...STARTED, value: run.startedMs },
      { ...DURATION, value: run.durationMs },
      { title: 'Started by', value: principal?.id },
      { title: 'Release', value: release },
      // The arguments are one line of JSON. The type `data` would indent them, and push the timeline off the screen.
      { title: 'Arguments', value: toJson(args) },
      { ...RESULT, value: 'result' in status ? status.result : undefined },
      { ...ERROR, value: 'error' in status ? formatError(status.error) : undefined },
    ],
    timeline: bars,
    table: { columns: STEP_COLUMNS, rows, hasMore: remaining.length > limit, empty: 'The run has no steps.' },
  };
}

function createCancelAction(id: string): Action {
  const warning = `The current or next sleep, wait for a signal or cancellable call of ${id} throws Cancelled. Other calls continue.`;
  return { name: 'cancel', title: 'Cancel run', command: ['cancel', id], warning };
}

/** Returns the values for the {@link STEP_COLUMNS}. */
function summarizeStep(status: RunStatus, number: number, step: Step, nowMs: number) {
  // A run that has failed at its limits may leave steps pending. Their duration ends with the run.
  const untilMs = 'endedMs' in status ? status.endedMs : nowMs;
  const { failures, lastFailure } = getAttempts(step);
  const { error, result } = readOutcome(step);
  return {
    title: `${number}. ${step.name}`,
    state: getStepState(step, untilMs),
    offsetMs: step.startedMs - status.startedMs,
    durationMs: (step.endedMs ?? untilMs) - step.startedMs,
    failures,
    result,
    error: error ?? lastFailure,
  };
}

function showStep(id: string, { status, steps }: Journal, number: number, nowMs: number): Page | undefined {
  const step = steps[number];
  if (!step) return undefined;
  const { durationMs, failures, state } = summarizeStep(status, number, step, nowMs);
  const { error, result } = readOutcome(step);
  const call = isPending(step) && step.kind === 'service' ? step.call : undefined;
  const dueMs = isPending(step) ? (step.dueMs ?? Infinity) : Infinity;
  return {
    actions: listStepActions(id, status, number, step),
    facts: [
      { title: 'Step', value: step.name },
      { title: 'Entity', value: step.kind === 'command' ? step.key : undefined },
      { ...STATE, value: state },
      { ...STARTED, value: step.startedMs },
      { ...DURATION, value: durationMs },
      { ...FAILURES, value: failures },
      { title: call ? 'Next attempt' : 'Due', type: 'time', value: dueMs === Infinity ? undefined : dueMs },
      { title: 'Last failure', type: 'error', value: getAttempts(step).lastFailure },
      { title: 'Idempotency key', value: step.idempotencyKey },
      { title: 'Arguments', type: 'data', value: call && decode(call.args) },
      { ...RESULT, value: result },
      { ...ERROR, value: error },
    ],
  };
}

/**
 * Returns the buttons of a step. Any pending step can fail, and a service step can be retried after a failed attempt.
 */
function listStepActions(id: string, status: RunStatus, number: number, step: Step): readonly Action[] {
  if (status.state !== 'running' || !isPending(step)) return [];
  const warning = `${step.name} throws Indeterminate in the run ${id}, which may then compensate. A call may have had its effect, or may still have it.`;
  const retry: Action = { name: 'retry', title: 'Retry', command: ['resolveStep', id, number, 'retry'] };
  const fail: Action = { name: 'fail', title: 'Fail', command: ['resolveStep', id, number, 'fail'], warning };
  return getAttempts(step).failures ? [retry, fail] : [fail];
}

function getStepState(step: Step, nowMs: number): string {
  if (!isPending(step)) return step.outcome?.kind === 'value' ? 'completed' : 'failed';
  if (isStuck(step, nowMs)) return 'stuck';
  return getAttempts(step).failures ? 'retrying' : 'pending';
}

function isStuck(step: Step, nowMs: number): boolean {
  return getStuckMs(step) <= nowMs;
}

/** Returns the failed attempts of a service step. Steps of other kinds have none. */
function getAttempts(step: Step): { readonly failures?: number; readonly lastFailure?: string } {
  return step.kind === 'service' ? step : {};
}

/** Returns the result of a step, or the text of its error. A pending step has neither. */
function readOutcome(step: Step): { readonly result?: unknown; readonly error?: string } {
  if (!step.outcome) return {};
  if (step.outcome.kind === 'value') return { result: decode(step.outcome.data) };
  return { error: formatError(decode(step.outcome.data) as RunError) };
}

function decode(encoded: string): unknown {
  return decodeValue(keyToBytes(encoded));
}

/** Omits the code `CommandRejected`, which every error of the user's own code has. */
function formatError({ code, message }: RunError): string {
  return code === 'CommandRejected' ? message : `${code}: ${message}`;
}
