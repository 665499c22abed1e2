/**
 * The dashboard that every workflow has without code of its own. This file has its problems and its lists of
 * runs. A list finds its runs in an index, and only loads the runs that it shows. `run-pages.ts` shows one
 * run.
 */
import type { MachineId, RunState } from '../../../toolkit/protocol/index.js';
import type { RegisteredMachine, Replica } from '../../../toolkit/state-machine/index.js';
import {
  type AnyMachine,
  type Dashboard,
  type DashboardRequest,
  type DashboardSubject,
  formatDuration,
} from '../../../toolkit/dashboard/index.js';
import { describeOtherParts, MAX_PROBLEMS } from '../../../toolkit/dashboard/server.js';
import { Workflows } from '../engine/feature.js';
import { getStuckMs, isPending, type Journal } from '../engine/journal.js';
import { RunPages } from './run-pages.js';
import {
  DURATION,
  ERROR,
  type Page,
  RESULT,
  RUNS,
  selectColumns,
  STARTED,
  STATE,
  summarizeRun,
} from './values.js';

type Tab = RunState | 'stuck';

/** The runs on one page of a list. */
interface Selection {
  readonly ids: readonly string[];
  /** The `after` of the next page. `undefined` on the last page. */
  readonly next: string | undefined;
}

/** The limit on the stuck runs, and on the paused runs, that are counted. One cause may stop every run. */
const MAX_COUNTED = 1_000;

const TABS: Readonly<Record<Tab, string>> = {
  running: 'Running',
  stuck: 'Stuck',
  paused: 'Paused',
  completed: 'Completed',
  failed: 'Failed',
  cancelled: 'Cancelled',
  terminated: 'Terminated',
};
const RUN_COLUMNS = {
  id: { title: 'Run' },
  state: STATE,
  release: { title: 'Release', type: 'count' },
  startedMs: STARTED,
  durationMs: DURATION,
  step: { title: 'Waits for' },
  result: RESULT,
  reason: { ...ERROR, title: 'Reason' },
  error: ERROR,
} as const;

/**
 * Serves `[TAB]` for a list, and `['runs', ID]` for a run, followed by `children` or the number of a step.
 */
export class WorkflowDashboard implements Dashboard<AnyMachine> {
  /** The console offers to start a run. */
  readonly hasRuns = true;
  readonly title: string;
  readonly description =
    'The runs of this workflow. A search selects runs in any state by the start of their ID.';
  readonly metrics = {
    stuck: {
      name: 'decoraft_workflow_stuck_runs',
      help: `Runs with a step that is a minute overdue, up to ${MAX_COUNTED}.`,
      title: 'Stuck runs',
      tone: 'bad',
    },
    paused: {
      name: 'decoraft_workflow_paused_runs',
      help: `Runs that a bug or an operator has paused, up to ${MAX_COUNTED}.`,
      title: 'Paused runs',
      tone: 'bad',
    },
  } as const;
  readonly #runPages: RunPages;
  readonly #replica: Replica;
  readonly #machine: MachineId;

  constructor(replica: Replica, machine: RegisteredMachine) {
    this.title = machine.table.machine;
    this.#runPages = new RunPages(replica, machine);
    this.#replica = replica;
    this.#machine = machine.id;
  }

  async *survey(_queries: unknown, nowMs: number): AsyncIterable<DashboardSubject> {
    // The runs of a paused machine only wait for its operator, which is a problem of its own.
    const stuck = this.#replica.features.pausedMachines.has(this.#machine) ? [] : this.#listStuck(nowMs);
    const stopped = [
      ...this.#listPaused().map((id) => ({ id, code: 'runs-paused', values: { paused: 1 } }) as const),
      ...stuck.map((id) => ({ id, code: 'runs-stuck', values: { stuck: 1 } }) as const),
    ];
    yield* stopped.map(({ code, id, values }, at): DashboardSubject => {
      // The console shows the first problems, and only counts the others. So the other runs need not be
      // loaded.
      const journal = at < MAX_PROBLEMS ? this.#findJournal(id) : undefined;
      const message = journal ? describeProblem(journal, nowMs) : '';
      return { name: id, values, problems: [{ code, tone: 'bad', message, path: [RUNS, id] }] };
    });
  }

  async page(_queries: unknown, request: DashboardRequest): Promise<Page | undefined> {
    const [section = RUNS, id, part, extra] = request.path;
    if (id === undefined) {
      const tab = section === RUNS ? 'running' : section;
      return isTab(tab) ? this.#showList(tab, request) : undefined;
    }
    if (section !== RUNS || extra !== undefined) return undefined;
    return this.#runPages.show(id, part, request);
  }

  #showList(tab: Tab, request: DashboardRequest): Page {
    const { nowMs, search } = request;
    const stuckIds = this.#listStuck(nowMs);
    const { ids, next } = this.#selectRuns(tab, stuckIds, request);
    const rows = ids.flatMap((id) => {
      // A search also finds entities that only keep signals for a run that has not started. They have no
      // journal.
      const journal = this.#findJournal(id);
      return journal ? { key: id, path: [RUNS, id], values: { id, ...summarizeRun(journal, nowMs) } } : [];
    });
    const counts: Partial<Record<string, number>> = {
      stuck: stuckIds.length,
      paused: this.#listPaused().length,
    };
    return {
      facts: [
        { title: 'Stuck runs', value: describeCap(counts['stuck']) },
        { title: 'Paused runs', value: describeCap(counts['paused']) },
        { title: 'Further runs in', value: describeOtherParts(this.#replica) },
      ],
      tabs: Object.entries(TABS).map(([name, title]) => ({
        title,
        path: [name],
        isCurrent: name === tab && search === '',
        ...(counts[name] !== undefined && { count: counts[name], tone: 'bad' }),
      })),
      table: {
        columns: selectColumns(RUN_COLUMNS, rows),
        rows,
        next,
        isSearchable: true,
        searchedBy: 'the start of the ID',
        empty: `No ${search ? 'such' : tab} runs.`,
      },
    };
  }

  /** Returns the runs for one page of a list. A search ignores the tab, and finds runs in any state. */
  #selectRuns(tab: Tab, stuckIds: readonly string[], { after, limit, search }: DashboardRequest): Selection {
    const { machines } = this.#replica;
    const workflows = this.#replica.get(Workflows);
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

  #listPaused(): readonly string[] {
    const range = { prefix: ['paused'], limit: MAX_COUNTED };
    return this.#replica
      .get(Workflows)
      .readPage(this.#machine, 'byState', range)
      .items.map(({ entity }) => entity);
  }

  #listStuck(nowMs: number): readonly string[] {
    const ids: string[] = [];
    for (const id of this.#replica.get(Workflows).listStuck(this.#machine, nowMs)) {
      ids.push(id);
      if (ids.length === MAX_COUNTED) break;
    }
    return ids;
  }

  #findJournal(id: string): Journal | undefined {
    return this.#replica.get(Workflows).findJournal(this.#machine, id);
  }
}

function isTab(name: string): name is Tab {
  return Object.hasOwn(TABS, name);
}

function takePage(ids: readonly string[], limit: number): Selection {
  return { ids: ids.slice(0, limit), next: ids.length > limit ? ids[limit - 1] : undefined };
}

function describeCap(count: number | undefined): string | undefined {
  return count === MAX_COUNTED ? `${MAX_COUNTED.toLocaleString('en')} or more` : undefined;
}

/** Returns the reason of the pause, or names the oldest step that is stuck. */
function describeProblem({ pause, release, steps }: Journal, nowMs: number): string {
  if (pause) return `Paused on release ${release}: ${pause.reason}`;
  const step = steps.filter(isPending).find((pending) => getStuckMs(pending) <= nowMs);
  if (!step) return 'Stuck between two steps: its message has not run; see `decoraft work messages`';
  const summary = `Stuck at ${step.name} for ${formatDuration(nowMs - step.startedMs)}`;
  return step.lastFailure ? `${summary}: ${step.lastFailure}` : summary;
}
