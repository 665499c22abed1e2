/** The dashboard of every workflow. A page reads only the runs that it shows. */
import { keyToBytes } from '../base/index.js';
import { type MachineId, type RunError, type RunState, toJson } from '../protocol/index.js';
import { decodeValue } from '../rpc/index.js';
import {
  CANCELLATION,
  findStuckMs,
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
type Selection = { readonly ids: readonly string[]; readonly next: string | undefined };

/** Bounds the work while a service is down, and all runs are stuck. */
const MAX_STUCK = 1_000;
const RUNS = 'runs';
const TABS = {
  running: 'Running',
  stuck: 'Stuck',
  completed: 'Completed',
  failed: 'Failed',
  cancelled: 'Cancelled',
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

/** A path is one of the {@link TABS}; or {@link RUNS}, the ID of a run, and optionally the number of a step. */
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
      // Further problems are only counted.
      const message = at < MAX_PROBLEMS ? describeStuck(this.#findJournal(id)!, nowMs) : '';
      return { name: id, values: { stuck: 1 }, problems: [{ tone: 'bad', message, path: [RUNS, id] }] };
    });
  }

  async page(_queries: unknown, request: DashboardRequest): Promise<Page | undefined> {
    const [first = RUNS, id, number, extra] = request.path;
    if (id === undefined) return this.#listRuns(first === RUNS ? 'running' : first, request);
    if (first !== RUNS || extra !== undefined) return undefined;
    const journal = this.#findJournal(id);
    if (!journal) return redirectToPart(this.#replica.split, id);
    return number === undefined
      ? showRun(id, journal, request)
      : showStep(id, journal, Number(number), request.nowMs);
  }

  #listRuns(tab: string, request: DashboardRequest): Page | undefined {
    if (!Object.hasOwn(TABS, tab)) return undefined;
    const { nowMs, search } = request;
    const stuck = this.#listStuck(nowMs);
    const { ids, next } = this.#select(tab as keyof typeof TABS, stuck, request);
    const rows = ids.flatMap((id) => {
      // An entity that only keeps early signals has no journal.
      const journal = this.#findJournal(id);
      return journal ? { key: id, path: [RUNS, id], values: { id, ...summarizeRun(journal, nowMs) } } : [];
    });
    const columns = Object.entries(RUN_COLUMNS).filter(([key]) => rows.some(({ values }) => key in values));
    return {
      facts: [
        {
          title: 'Stuck runs',
          value: stuck.length === MAX_STUCK ? `${MAX_STUCK.toLocaleString('en')} or more` : undefined,
        },
        { title: 'Further runs in', value: describeOtherParts(this.#replica.split) },
      ],
      tabs: Object.entries(TABS).map(([name, title]) => ({
        title,
        path: [name],
        isCurrent: name === tab && search === '',
        ...(name === 'stuck' && { count: stuck.length, tone: 'bad' }),
      })),
      table: {
        columns: Object.fromEntries(columns),
        rows,
        next,
        isSearchable: true,
        empty: `No ${search ? 'such' : tab} runs.`,
      },
    };
  }

  #select(
    tab: RunState | 'stuck',
    stuck: readonly string[],
    { after, limit, search }: DashboardRequest,
  ): Selection {
    const { machines, workflows } = this.#replica;
    if (search === '' && tab !== 'stuck') {
      const range = { prefix: [tab], reverse: true, after, limit };
      const { items, next } = workflows.readPage(this.#machine, 'byState', range);
      return { ids: items.map(({ entity }) => entity), next };
    }
    const rest = search
      ? machines.inspect(this.#machine)!.entities!.listKeys(search, after ?? '')
      : stuck.slice(stuck.indexOf(after ?? '') + 1);
    return { ids: rest.slice(0, limit), next: rest.length > limit ? rest[limit - 1] : undefined };
  }

  #listStuck(nowMs: number): readonly string[] {
    const ids: string[] = [];
    for (const id of this.#replica.workflows.listStuck(this.#machine, nowMs))
      if (ids.push(id) === MAX_STUCK) break;
    return ids;
  }

  #findJournal(id: string): Journal | undefined {
    return this.#replica.workflows.findJournal(this.#machine, id);
  }
}

function describeStuck({ steps }: Journal, nowMs: number): string {
  const { lastFailure, name, startedMs } = steps.find((step) => isStuck(step, nowMs))!;
  return `Stuck at ${name} for ${formatDuration(nowMs - startedMs)}${lastFailure ? `: ${lastFailure}` : ''}`;
}

function summarizeRun({ status, stuckMs }: Journal, nowMs: number) {
  const { startedMs, state } = status;
  if (state === 'running')
    return {
      state: stuckMs <= nowMs ? 'stuck' : state,
      startedMs,
      durationMs: nowMs - startedMs,
      step: status.step,
    };
  const outcome = state === 'completed' ? { result: status.result } : { error: formatError(status.error) };
  return { state, startedMs, durationMs: status.endedMs - startedMs, ...outcome };
}

function showRun(id: string, journal: Journal, { after = '-1', limit, nowMs }: DashboardRequest): Page {
  const { args, order, principal, release, status, steps } = journal;
  const run = summarizeRun(journal, nowMs);
  const isCancelled = order.includes(CANCELLATION);
  const numbers = [...steps.keys()].filter((number) => number > Number(after));
  const rows = numbers.slice(0, limit).map((number) => ({
    key: `${number}`,
    path: [RUNS, id, `${number}`],
    values: summarizeStep(journal, number, nowMs),
    actions: listStepActions(id, journal, number),
  }));
  const bars = rows.map(({ values: { durationMs, offsetMs, state, title } }) => ({
    title,
    offsetMs,
    durationMs,
    tone: TONES[state],
  }));
  const warning = `The current or next sleep, wait for a signal or cancellable call of ${id} throws Cancelled. Other calls continue.`;
  const cancel: Action = { name: 'cancel', title: 'Cancel run', command: ['cancel', id], warning };
  return {
    actions: status.state === 'running' && !isCancelled ? [cancel] : [],
    facts: [
      { title: 'Run', value: id },
      { ...STATE, value: run.state },
      { title: 'Cancellation', value: isCancelled ? 'requested' : undefined },
      { ...STARTED, value: run.startedMs },
      { ...DURATION, value: run.durationMs },
      { title: 'Started by', value: principal?.id },
      { title: 'Release', value: release },
      // Without indentation, so that the timeline stays in view.
      { title: 'Arguments', value: toJson(decode(args)) },
      { ...RESULT, value: 'result' in status ? status.result : undefined },
      { ...ERROR, value: 'error' in status ? formatError(status.error) : undefined },
    ],
    timeline: bars,
    table: { columns: STEP_COLUMNS, rows, hasMore: numbers.length > limit, empty: 'The run has no steps.' },
  };
}

function summarizeStep({ status, steps }: Journal, number: number, nowMs: number) {
  const step = steps[number]!;
  // A run that exceeds its limits ends with pending steps.
  const untilMs = status.state === 'running' ? nowMs : status.endedMs;
  const { endedMs = untilMs, failures, lastFailure, name, startedMs } = step;
  return {
    title: `${number}. ${name}`,
    state: getStepState(step, untilMs),
    offsetMs: startedMs - status.startedMs,
    durationMs: endedMs - startedMs,
    failures,
    result: decode(step.value),
    error: step.error === undefined ? lastFailure : formatError(decode(step.error) as RunError),
  };
}

function showStep(id: string, journal: Journal, number: number, nowMs: number): Page | undefined {
  const step = journal.steps[number];
  if (!step) return undefined;
  const { call, dueMs, endedMs } = step;
  const { durationMs, error, result, state } = summarizeStep(journal, number, nowMs);
  const isDue = endedMs === undefined && dueMs !== Infinity;
  return {
    actions: listStepActions(id, journal, number),
    facts: [
      { title: 'Step', value: step.name },
      { title: 'Entity', value: step.key },
      { ...STATE, value: state },
      { ...STARTED, value: step.startedMs },
      { ...DURATION, value: durationMs },
      { ...FAILURES, value: step.failures },
      { title: call ? 'Next attempt' : 'Due', type: 'time', value: isDue ? dueMs : undefined },
      { title: 'Last failure', type: 'error', value: step.lastFailure },
      { title: 'Idempotency key', value: call?.idempotencyKey },
      { title: 'Arguments', type: 'data', value: decode(call?.args) },
      { ...RESULT, value: result },
      { ...ERROR, value: step.error && error },
    ],
  };
}

function listStepActions(id: string, { status, steps }: Journal, number: number): readonly Action[] {
  const { call, endedMs, failures, name } = steps[number]!;
  if (status.state !== 'running' || endedMs !== undefined) return [];
  const warning = `${name} throws Indeterminate in the run ${id}, which may then compensate. A call may have had its effect, or may still have it.`;
  const retry: Action = { name: 'retry', title: 'Retry', command: ['resolveStep', id, number, 'retry'] };
  const fail: Action = { name: 'fail', title: 'Fail', command: ['resolveStep', id, number, 'fail'], warning };
  return call && failures ? [retry, fail] : [fail];
}

function getStepState(step: Step, nowMs: number): string {
  if (step.endedMs !== undefined) return step.error === undefined ? 'completed' : 'failed';
  if (isStuck(step, nowMs)) return 'stuck';
  return step.failures ? 'retrying' : 'pending';
}

const isStuck = (step: Step, nowMs: number): boolean =>
  step.endedMs === undefined && findStuckMs([step]) <= nowMs;

const decode = (encoded: string | undefined): unknown => encoded && decodeValue(keyToBytes(encoded));

const formatError = ({ code, message }: RunError): string =>
  code === 'CommandRejected' ? message : `${code}: ${message}`;
