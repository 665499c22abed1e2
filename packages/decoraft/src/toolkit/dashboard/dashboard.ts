import { DecoraftError } from '../base/index.js';
import type { ProblemCode } from '../protocol/index.js';
import type { StateMachine } from '../state-machine/index.js';
import type { DashboardBar, DashboardChart, DashboardField, DashboardLink, DashboardTab } from './records.js';

type Method = (...args: never[]) => unknown;

type MethodName<Machine> = {
  [Name in Exclude<keyof Machine, keyof StateMachine>]: Machine[Name] extends Method ? Name : never;
}[Exclude<keyof Machine, keyof StateMachine>];

type Methods<Machine> = { [Name in MethodName<Machine>]: Extract<Machine[Name], Method> };

/**
 * The queries of a machine, on the node that shows the dashboard. Other work runs between two calls, so read
 * a large state in pages. Commands are not available, although the compiler lists them.
 */
export type DashboardQueries<Machine> = {
  readonly [Name in MethodName<Machine>]: (
    ...args: Parameters<Methods<Machine>[Name]>
  ) => Promise<ReturnType<Methods<Machine>[Name]>>;
};

/** A button in the console, and an action on the command line. */
export interface DashboardAction<Machine> {
  /** For the command line, such as `retry`. Unique within its page or row. */
  readonly name: string;
  readonly title: string;
  /** The name of a `@cmd` and its arguments. It runs with the identity of the operator. */
  readonly command: {
    [Name in MethodName<Machine>]: readonly [Name, ...Parameters<Methods<Machine>[Name]>];
  }[MethodName<Machine>];
  /** Describes a consequence that cannot be undone. The console shows it, and waits for a confirmation. */
  readonly warning?: string;
  /** Repeats the command until it returns 0, for work in parts. The arguments must make that happen. */
  readonly repeats?: boolean;
  /** The labels of further arguments, after those in `command`, that the operator enters in the console. */
  readonly prompts?: readonly string[];
}

/** A row of a table. */
export interface DashboardRow<Machine> {
  /** Unique within the table. The key of the last row is `after` of the request for the next rows. */
  readonly key: string;
  /** By the keys of `columns`. Long values are shortened. */
  readonly values: Readonly<Record<string, unknown>>;
  /** The page that the row opens. */
  readonly path?: readonly string[];
  /** Instead of `path`: a page of another machine or group. */
  readonly link?: DashboardLink;
  readonly actions?: readonly DashboardAction<Machine>[];
}

/** The parts of a page, in the order in which they are shown. */
export interface DashboardPage<Machine> {
  readonly actions?: readonly DashboardAction<Machine>[];
  /** Single values. A fact without a value is omitted. */
  readonly facts?: readonly (DashboardField & { readonly value: unknown; readonly link?: DashboardLink })[];
  readonly chart?: DashboardChart;
  /** Up to 50 bars, one below the other. Only the console shows them. */
  readonly timeline?: readonly DashboardBar[];
  readonly tabs?: readonly DashboardTab[];
  readonly table?: {
    readonly columns: Readonly<Record<string, DashboardField>>;
    /** Rows beyond the request's `limit`, or beyond 512 KiB, move to the next request. */
    readonly rows: readonly DashboardRow<Machine>[];
    readonly hasMore?: boolean;
    /** Instead of `hasMore`: a cursor that is `after` of the next request. All rows must then fit. */
    readonly next?: string | undefined;
    /** Whether the page applies the request's `search`. */
    readonly isSearchable?: boolean;
    /** Completes "Search by …" in the search box, such as `name or address`. Default: the title of the first column. */
    readonly searchedBy?: string;
    /** Shown instead of an empty table. */
    readonly empty?: string;
  };
}

/** Selects a page, and rows of its table. */
export interface DashboardRequest {
  /** Empty for the first page. */
  readonly path: readonly string[];
  /** The key of the last row that was shown; `undefined` for the first rows. */
  readonly after: string | undefined;
  /** The number of rows to show. */
  readonly limit: number;
  /** The operator's search text, or `''`. */
  readonly search: string;
  /** The current log time, in milliseconds since 1970. */
  readonly nowMs: number;
}

/** One of the things that a machine manages, such as a queue. */
export interface DashboardSubject {
  /** Unique in its survey. Also the path of its page, and the value of its label in metrics. */
  readonly name: string;
  /** By the keys of `metrics`. */
  readonly values?: Readonly<Record<string, number | undefined>>;
  readonly problems?: readonly {
    /** `bad` if work is lost or has stopped; `warn` if that may follow. */
    readonly tone: 'bad' | 'warn';
    readonly message: string;
    /** The page with the details; that of the subject by default. */
    readonly path?: readonly string[];
    /** @internal Set by Decoraft's own machines, which have their own sections in the runbook. */
    readonly code?: ProblemCode;
  }[];
}

/** A Prometheus metric: a counter if its name ends in `_total`, otherwise a gauge. */
export interface DashboardMetric {
  readonly name: string;
  readonly help: string;
  /** Shows the sum of all subjects under this title, on the console's overview. */
  readonly title?: string;
  /** Colours that sum unless it is 0. */
  readonly tone?: DashboardField['tone'];
}

/**
 * Describes a machine for operators. A node calls the functions outside of commands, so they need not be
 * deterministic. A page has 5 s, and a survey 30 s. An error becomes a problem on the overview, or the error
 * of the page.
 */
export interface Dashboard<Machine> {
  /** The entry in the console's menu, such as `Queues`. */
  readonly title: string;
  /** One sentence below the title. */
  readonly description?: string;
  /**
   * The label of the subjects in metrics, such as `queue`. At most 200 subjects are exported: first those
   * with problems, then those with a gauge above 0. Without a label, only the sums are exported.
   */
  readonly label?: string;
  readonly metrics?: Readonly<Record<string, DashboardMetric>>;
  /**
   * Commands that the console's log hides by default, unless they fail. A function selects them by their
   * result.
   */
  readonly housekeeping?: {
    readonly [Name in MethodName<Machine>]?: true | ((result: ReturnType<Methods<Machine>[Name]>) => boolean);
  };
  /** Yields all subjects, for the overview and for metrics. `nowMs` is the current log time. */
  survey?(machine: DashboardQueries<Machine>, nowMs: number): AsyncIterable<DashboardSubject>;
  /**
   * Returns `undefined` for an unknown path, or throws a `DecoraftError` with the code `NotFound`. A
   * dashboard without `page` and `survey` is not in the console's menu.
   */
  page?(
    machine: DashboardQueries<Machine>,
    request: DashboardRequest,
  ): Promise<DashboardPage<Machine> | undefined>;
}

/** The view that a node has of every machine. */
export type AnyMachine = Record<string, (...args: readonly unknown[]) => unknown>;

const PROMETHEUS_NAME = /^[a-z]\w*$/i;
/** Set by the node or by Prometheus. */
const RESERVED_LABELS = ['group', 'machine', 'instance', 'job'];

const created = new WeakSet<object>();

/**
 * Creates the pages, problems and metrics of a machine class. The console, the command line and `/metrics`
 * show them for every instance of a class that has them as `static readonly dashboard`.
 *
 * @throws DecoraftError `InvalidArgument` for a metric or label that Prometheus would refuse.
 */
export function createDashboard<Machine extends StateMachine>(
  dashboard: Dashboard<Machine>,
): Dashboard<Machine> {
  const { label, metrics = {}, title } = dashboard;
  const refuse = (message: string): never => {
    throw new DecoraftError('InvalidArgument', `dashboard ${title}: ${message}`);
  };
  const names = Object.values(metrics).map(({ name }) => name);
  for (const name of label === undefined ? names : [label, ...names]) {
    if (!PROMETHEUS_NAME.test(name))
      refuse(`'${name}' is not a name for Prometheus; use a letter, then letters, digits and underscores`);
  }
  if (label !== undefined && RESERVED_LABELS.includes(label))
    refuse(`the label '${label}' is taken; choose one other than ${RESERVED_LABELS.join(', ')}`);
  const repeated = names.find((name, at) => names.indexOf(name) !== at);
  if (repeated) refuse(`two metrics are named ${repeated}; rename one`);
  created.add(dashboard);
  return dashboard;
}

export function findDashboard(machine: StateMachine): Dashboard<AnyMachine> | undefined {
  const { dashboard } = machine.constructor as { readonly dashboard?: Dashboard<AnyMachine> };
  return dashboard && created.has(dashboard) ? dashboard : undefined;
}
