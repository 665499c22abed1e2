import type { ProblemCode } from '../protocol/index.js';

/** Name of the built-in service that serves dashboards. Its methods may change with every release. */
export const DASHBOARD_SERVICE = 'decoraft.dashboards';

/** The rows of one page. */
export const MAX_ROWS = 50;

export type DashboardTone = 'good' | 'warn' | 'bad';

/** A column of a table, or a single value. */
export interface DashboardField {
  readonly title: string;
  /**
   * `text` by default. A `time` is in milliseconds since 1970, and is shown relative to now; a `date` is
   * shown in full. A `duration` is in milliseconds. A `state` is a short text in a badge. `data` is any
   * value, shown as JSON. The ID of a `session` is shown with its principal.
   */
  readonly type?: 'text' | 'state' | 'count' | 'time' | 'date' | 'duration' | 'error' | 'data' | 'session';
  /** Colours every value but 0. */
  readonly tone?: DashboardTone | undefined;
  /** The colours of a `state`, by its value. */
  readonly tones?: Readonly<Record<string, DashboardTone>>;
}

/** Stacked bars over time. */
export interface DashboardChart {
  readonly title: string;
  /** The start of the first bar, in milliseconds since 1970. */
  readonly startMs: number;
  /** The time that each bar covers, in milliseconds. */
  readonly stepMs: number;
  readonly series: readonly {
    readonly title: string;
    readonly tone: DashboardTone;
    readonly values: readonly number[];
  }[];
}

/** A bar on a timeline. */
export interface DashboardBar {
  readonly title: string;
  /** The time from the origin of the timeline to the start of the bar. */
  readonly offsetMs: number;
  readonly durationMs: number;
  readonly tone?: DashboardTone | undefined;
}

/** A link to a page with another table. */
export interface DashboardTab {
  readonly title: string;
  readonly path: readonly string[];
  readonly isCurrent: boolean;
  readonly count?: number;
  /** Colours a count above 0. */
  readonly tone?: DashboardTone | undefined;
}

/** A link to a page of any dashboard. */
export interface DashboardLink {
  /** The group of the current page by default. */
  readonly group?: string | undefined;
  /** The registered name of the machine. */
  readonly machine: string;
  readonly path: readonly string[];
}

/** A number for counts, times and durations; otherwise a text of limited length. */
export type Cell = string | number | undefined;

export interface FactRecord extends DashboardField {
  readonly value: Cell;
  readonly link?: DashboardLink;
}

export interface ProblemRecord {
  readonly code?: ProblemCode | undefined;
  readonly tone: 'bad' | 'warn';
  /** `''` for a problem of the whole dashboard. */
  readonly subject: string;
  readonly message: string;
  readonly path: readonly string[];
}

/** The dashboard of one machine, with the result of its survey. */
export interface DashboardRecord {
  readonly group: string;
  readonly machine: string;
  readonly title: string;
  readonly description: string;
  readonly figures: readonly FactRecord[];
  /** The worst first. */
  readonly problems: readonly ProblemRecord[];
  /** Includes the problems that are not listed. */
  readonly problemCount: number;
  /** True for a workflow. */
  readonly hasRuns?: boolean;
}

/** The data browser, which every group has in addition to the listed dashboards. */
export const DATA_BROWSER: Omit<DashboardRecord, 'group'> = {
  machine: 'decoraft.data',
  title: 'Data',
  description: 'The state of all machines and entities. Sizes are estimates of their part of a snapshot.',
  figures: [],
  problems: [],
  problemCount: 0,
};

export interface ActionRecord {
  readonly name: string;
  readonly title: string;
  readonly warning: string | undefined;
  readonly repeats: boolean;
  /** The arguments that the operator enters. `signature` is their `PromptSignature` as MessagePack. */
  readonly prompts?: { readonly labels: readonly string[]; readonly signature: Uint8Array };
  /** A `MachineCall`, with its arguments as MessagePack. */
  readonly call: {
    readonly machine: string;
    readonly operation: number;
    readonly name: string;
    readonly args: Uint8Array;
    readonly key: string | undefined;
  };
}

export interface RowRecord {
  readonly key: string;
  readonly values: Readonly<Record<string, Cell>>;
  readonly path: readonly string[] | undefined;
  readonly link?: DashboardLink;
  readonly actions: readonly ActionRecord[];
}

export interface TableRecord {
  readonly columns: readonly (DashboardField & { readonly key: string })[];
  readonly rows: readonly RowRecord[];
  /** `after` for the next rows; `undefined` if there are none. */
  readonly next: string | undefined;
  readonly isSearchable: boolean;
  readonly searchedBy?: string;
  readonly empty: string;
  readonly scan?: ScanRecord;
}

/** Describes a table of entities or rows in the data browser. Such a table may have a `next` before it is full. */
export interface ScanRecord {
  /** The number of entities or rows that the request has read. */
  readonly count: number;
  /** The reason why the rest of the list cannot be read. */
  readonly error: string | undefined;
  readonly fields: readonly string[];
  readonly indexes: readonly string[];
  readonly isReversible: boolean;
}

/** Sorts and filters a table that has a {@link ScanRecord}. An empty text equals a missing one. */
export interface DataSelection {
  /** Without an index, the keys set the order. */
  readonly index?: string;
  readonly isReversed?: boolean;
  /** The start of the keys in that order. */
  readonly filter?: string;
  /** Limits the search to one field. */
  readonly field?: string;
}

export interface PageSelection extends DataSelection {
  readonly path: readonly string[];
  readonly after?: string | undefined;
  readonly search?: string | undefined;
}

export interface PageRecord {
  /** The log time at which the page was read. */
  readonly nowMs: number;
  /** Whether the node could not confirm that it has all committed changes. */
  readonly isStale: boolean;
  readonly actions: readonly ActionRecord[];
  readonly facts: readonly FactRecord[];
  readonly chart: DashboardChart | undefined;
  readonly timeline: readonly DashboardBar[];
  readonly tabs: readonly DashboardTab[];
  readonly table: TableRecord | undefined;
}
