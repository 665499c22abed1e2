/**
 * Finds and changes runs, for the console and for `decoraft work runs`. This is client code: it only calls the
 * indexes and commands of `Workflow`. So it covers all parts of a split group, and survives a change of the
 * leader.
 */
import { DecoraftError, getErrorMessageWithoutCode, hasCode } from '../../../toolkit/base/index.js';
import type { Cluster } from '../../../toolkit/client/index.js';
import {
  hasEnded,
  type IndexPage,
  isRejected,
  type Operation,
  operationId,
  type RunAction,
  type RunActionOptions,
  type RunState,
  type RunStatus,
} from '../../../toolkit/protocol/index.js';

/** The entries in a page of an index, and so the most calls in flight. */
const BATCH_SIZE = 100;
const RELEASES_PER_PAGE = 1_000;

/** `open` selects the runs that have not ended. */
export const RUN_STATES = [
  'open',
  'running',
  'paused',
  'completed',
  'failed',
  'cancelled',
  'terminated',
] as const;

/** The warnings before the actions that cannot be taken back. */
export const CONSEQUENCES = {
  cancel: 'The current or next wait throws Cancelled. Unless the code catches that, the undos run.',
  abort: 'The run fails after its undos, and no catch runs. If an undo has begun, that undo is skipped.',
  terminate:
    'The run and its children end at once. No undo runs, and calls in flight may have their effects.',
  restart: 'The step and all later steps run again with new idempotency keys, so a charge is made twice.',
  resolve: 'The run continues with this outcome, unchecked. Look the call up in the outside system first.',
} as const;

/** A run must match all given properties. */
export interface RunFilter {
  readonly state: (typeof RUN_STATES)[number];
  /** Only for runs that have not ended. */
  readonly release?: number | undefined;
  /** The start of the ID. */
  readonly prefix?: string | undefined;
  /** A part of the reason of a pause, or of the message of an error. */
  readonly reason?: string | undefined;
}

export interface FoundRun {
  readonly id: string;
  readonly status: RunStatus;
}

export interface RunChange extends RunActionOptions {
  readonly action: RunAction | 'cancel' | 'terminate';
}

export interface ChangeReport {
  /** The runs that were changed, or would be in a dry run. */
  accepted: number;
  /** The runs that have ended between their selection and the change. */
  ended: number;
  /** The runs that stay as they were. */
  readonly refused: { readonly id: string; readonly reason: string }[];
}

export class RunControl {
  readonly #cluster: Cluster;
  readonly #machine: string;
  readonly #timeoutMs: number;

  /** @param timeoutMs The limit of each call. */
  constructor(cluster: Cluster, machine: string, timeoutMs: number) {
    this.#cluster = cluster;
    this.#machine = machine;
    this.#timeoutMs = timeoutMs;
  }

  /**
   * Yields batches of the matching runs, each run once. Within a state, the newest come first, so the search
   * ends although clients keep starting runs.
   */
  async *find(filter: RunFilter): AsyncIterable<readonly FoundRun[]> {
    const { prefix = '', reason = '', release } = filter;
    // In this order, the search also finds a run that pauses meanwhile.
    const states: readonly RunState[] = filter.state === 'open' ? ['running', 'paused'] : [filter.state];
    if (release !== undefined && !['open', 'running', 'paused'].includes(filter.state))
      throw new DecoraftError(
        'InvalidArgument',
        `only open runs can be selected by release, not ${filter.state} runs; select by reason instead`,
      );
    const seen = new Set<string>();
    const releases = new Map<string, number>();
    for (const state of states) {
      for await (const items of this.#scan('byState', {
        prefix: [state],
        reverse: true,
        limit: BATCH_SIZE,
      })) {
        const ids = items.map(({ entity }) => entity).filter((id) => id.startsWith(prefix) && !seen.has(id));
        const runs = (await this.#readRuns(ids)).filter(
          ({ status }) => states.includes(status.state) && getRunReason(status).includes(reason),
        );
        for (const { id } of runs) seen.add(id);
        if (release !== undefined) await this.#addReleases(runs, releases);
        yield runs.filter(({ id }) => release === undefined || releases.get(id) === release);
      }
    }
  }

  /**
   * Changes one run, or checks the change.
   *
   * @returns False if there is no open run to cancel or terminate.
   * @throws DecoraftError `CommandRejected` like `Workflow.manage`.
   */
  async change(id: string, { action, ...options }: RunChange): Promise<boolean> {
    if (action !== 'cancel' && action !== 'terminate') {
      await this.#command('manage', id, action, options);
      return true;
    }
    if (!options.isDryRun) return (await this.#command(action, id)) === true;
    return (await this.#readRuns([id])).some(({ status }) => !hasEnded(status));
  }

  /**
   * Changes all matching runs, and yields the totals after each batch. A run that refuses does not stop the
   * others. An error of the cluster does, and the earlier changes stay.
   */
  async *changeAll(filter: RunFilter, change: RunChange): AsyncIterable<ChangeReport> {
    // A second abort skips the current undo. With a reason, a repetition leaves out the runs that are
    // undoing.
    if (change.action === 'abort' && !filter.reason)
      throw new DecoraftError(
        'InvalidArgument',
        'to abort several runs, select them by the reason of their pause',
      );
    const report: ChangeReport = { accepted: 0, ended: 0, refused: [] };
    for await (const runs of this.find(filter)) {
      await Promise.all(runs.map(({ id }) => this.#changeAndCount(id, change, report)));
      yield report;
    }
  }

  async #changeAndCount(id: string, change: RunChange, report: ChangeReport): Promise<void> {
    try {
      if (await this.change(id, change)) report.accepted += 1;
      else report.ended += 1;
    } catch (thrown) {
      if (!hasCode(thrown, 'CommandRejected', 'ResourceExhausted', 'Internal')) throw thrown;
      if (isRejected(thrown, 'run-ended')) report.ended += 1;
      else report.refused.push({ id, reason: getErrorMessageWithoutCode(thrown) });
    }
  }

  /** An active run moves within the index `$running`, so a scan can miss that run, and is then repeated. */
  async #addReleases(runs: readonly FoundRun[], releases: Map<string, number>): Promise<void> {
    const isMissing = ({ id, status }: FoundRun): boolean => !releases.has(id) && !hasEnded(status);
    let missing = runs.filter(isMissing);
    while (missing.length > 0) {
      for await (const items of this.#scan('$running', { reverse: true, limit: RELEASES_PER_PAGE })) {
        for (const { entity, key } of items) {
          const [, , release] = key;
          releases.set(entity, Number(release));
        }
      }
      const current = await this.#readRuns(missing.filter(isMissing).map(({ id }) => id));
      missing = current.filter(isMissing);
    }
  }

  /** Leaves out the runs that have expired. */
  async #readRuns(ids: readonly string[]): Promise<readonly FoundRun[]> {
    const read = async (id: string): Promise<FoundRun[]> => {
      const status = (await this.#query('status', { args: [id], key: id })) as RunStatus | undefined;
      return status ? [{ id, status }] : [];
    };
    return (await Promise.all(ids.map(read))).flat();
  }

  async *#scan(index: string, range: object) {
    let after: string | undefined;
    do {
      const reply = await this.#query(index, { args: [{ ...range, after }], isIndex: true });
      const page = reply as IndexPage<{ key: readonly unknown[] }>;
      yield page.items;
      after = page.next;
    } while (after !== undefined);
  }

  #query(name: string, target: { args: unknown[]; key?: string; isIndex?: true }): Promise<unknown> {
    const call = { machine: this.#machine, operation: operationId(name), name, ...target };
    return this.#cluster.query(call, { timeoutMs: this.#timeoutMs });
  }

  #command(name: string, key: string, ...args: unknown[]): Promise<unknown> {
    const call = { machine: this.#machine, operation: operationId(name), name, key, args: [key, ...args] };
    return this.#cluster.command(call, { timeoutMs: this.#timeoutMs });
  }
}

/** Returns the reason of a pause, the message of an error, or `''`. */
export function getRunReason(status: RunStatus): string {
  if (status.state === 'paused') return status.reason;
  return 'error' in status ? status.error.message : '';
}

const BUILT_IN_COMMANDS = new Set(['start', 'cancel', 'terminate', 'manage', 'resolveStep']);

/** The only commands that a user's workflow can declare are signals. */
export function isSignal({ internal, kind, name }: Operation): boolean {
  return kind === 'cmd' && !internal && !BUILT_IN_COMMANDS.has(name);
}

const MAX_SHOWN_REASONS = 20;
const MAX_SHOWN_IDS = 10;

/** Returns the totals, and the first IDs for each reason of a refusal. */
export function describeReport(
  { accepted, ended, refused }: ChangeReport,
  { action, isDryRun }: RunChange,
): readonly string[] {
  const idsByReason = new Map<string, string[]>();
  for (const { id, reason } of refused) {
    idsByReason.getOrInsert(reason, []).push(id);
  }
  const lines = [
    `${action}: ${isDryRun ? 'possible' : 'done'} for ${countRuns(accepted)}, refused by ${countRuns(refused.length)}.`,
  ];
  if (ended > 0) lines.push(`${countRuns(ended)} ended meanwhile.`);
  for (const [reason, ids] of [...idsByReason].slice(0, MAX_SHOWN_REASONS)) {
    const more = ids.length > MAX_SHOWN_IDS ? ' …' : '';
    lines.push(`${countRuns(ids.length)}: ${reason}`, `  ${ids.slice(0, MAX_SHOWN_IDS).join(' ')}${more}`);
  }
  if (idsByReason.size > MAX_SHOWN_REASONS) lines.push('The other runs have further reasons.');
  return lines;
}

function countRuns(count: number): string {
  return count === 1 ? '1 run' : `${count.toLocaleString('en')} runs`;
}
