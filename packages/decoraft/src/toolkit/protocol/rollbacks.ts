/** The requests and the responses of `GROUP_METHOD.rollBack` and `findStrandedCalls`. */
import type { MachineDefinition } from './group-settings.js';

export interface RollbackRequest {
  /**
   * The project or package to switch, as `decoraft status` names it. By default, those that the group's last deployment
   * has changed; with a number in {@link to}, the only one that is not part of Decoraft.
   */
  readonly application?: string | undefined;
  /**
   * The release to run: by default the one before the last deployment, so a repeated request goes no further back.
   * `newest` undoes a rollback, by default of all applications. A number names an earlier release that the build has.
   */
  readonly to?: number | 'newest' | undefined;
  /** Only returns the steps. Their notes then also name the waiting timers and messages that would fail. */
  readonly isDryRun?: boolean | undefined;
}

/** The switch of all machines of one application. */
export interface RollbackStep {
  readonly application: string;
  /** The numbers of the active or staged release, and of the requested one. Equal if there is nothing left to do. */
  readonly from: number;
  readonly to: number;
  /** Whether the group keeps its running release, because the switch to another is cancelled, now or earlier. */
  readonly isCancellation: boolean;
  /** The log time at which the group switched to the newest release, in milliseconds since 1970; 0 if it began with it. */
  readonly deployedAtMs: number;
  /** The consequences that the operator should read first. Most begin with the name of a machine. */
  readonly notes: readonly string[];
  /** The reason why this step is impossible, with the way out. */
  readonly refusal?: string | undefined;
}

/** A part of a split group may be younger than the releases, so it receives their definitions from the root's report. */
export type StrandedRequest = { readonly rollback: RollbackRequest } | Pick<StrandedReport, 'targets'>;

/** Waiting calls of one command, which the release after a rollback cannot run. */
export interface StrandedCalls {
  readonly application: string;
  readonly machine: string;
  readonly command: string;
  /** A step is a message from a workflow, which awaits the outcome. */
  readonly kind: 'timer' | 'message' | 'step';
  readonly count: number;
  /** The log time at which the earliest of the calls is due. */
  readonly dueMs: number;
  /** The keys of a few receivers, if they are entities. */
  readonly keys: readonly string[];
}

/** The result of the search in one part of a group. */
export interface StrandedReport {
  readonly calls: readonly StrandedCalls[];
  /** False if the search has reached its time limit. */
  readonly isComplete: boolean;
  /** The releases after the rollback that lack or change a command. */
  readonly targets: readonly MachineDefinition[];
  /** The parts that have split from this one. */
  readonly children: readonly string[];
}

/** Adds calls to the total of their command and kind. */
export function addStrandedCalls(totals: Map<string, StrandedCalls>, calls: StrandedCalls): void {
  const name = `${calls.machine} ${calls.command} ${calls.kind}`;
  const { count = 0, dueMs = Infinity, keys = [] } = totals.get(name) ?? {};
  totals.set(name, {
    ...calls,
    count: count + calls.count,
    dueMs: Math.min(dueMs, calls.dueMs),
    keys: [...new Set([...keys, ...calls.keys])].slice(0, 3),
  });
}
