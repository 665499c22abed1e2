/** The fields and conversions that the pages of a workflow share. */
import { keyToBytes } from '../../../toolkit/base/index.js';
import { machineId, type RunError } from '../../../toolkit/protocol/index.js';
import { decodeValue } from '../../../toolkit/rpc/index.js';
import type { Replica } from '../../../toolkit/state-machine/index.js';
import type {
  AnyMachine,
  DashboardLink,
  DashboardPage,
  DashboardTone,
} from '../../../toolkit/dashboard/index.js';
import { getStuckMs, type Journal, type Step } from '../engine/journal.js';

export type Page = DashboardPage<AnyMachine>;

/** The first part of the path of a run's page. */
export const RUNS = 'runs';

export const TONES: Readonly<Record<string, DashboardTone>> = {
  completed: 'good',
  retrying: 'warn',
  stuck: 'bad',
  paused: 'bad',
  failed: 'bad',
  refused: 'bad',
  'in-doubt': 'bad',
};
export const STATE = { title: 'State', type: 'state', tones: TONES } as const;
export const STARTED = { title: 'Started', type: 'time' } as const;
export const DURATION = { title: 'Duration', type: 'duration' } as const;
export const RESULT = { title: 'Result', type: 'data' } as const;
export const ERROR = { title: 'Error', type: 'error' } as const;

type Table = NonNullable<Page['table']>;

/** Leaves out the columns in which no row has a value. */
export function selectColumns(columns: Table['columns'], rows: Table['rows']): Table['columns'] {
  const used = Object.entries(columns).filter(([key]) =>
    rows.some(({ values }) => values[key] !== undefined),
  );
  return Object.fromEntries(used);
}

/**
 * A part of a split group only has routes to its neighbours, so the linked page may link to a further part.
 */
export function linkToRun({ features, machines }: Replica, machine: string, id: string): DashboardLink {
  const group = features.ownership.findHolder({ machine: machines.translateId(machineId(machine)), key: id });
  return { group, machine, path: [RUNS, id] };
}

/** Returns the values that apply to a run in its state. */
export function summarizeRun({ release, status, stuckMs }: Journal, nowMs: number) {
  const { startedMs, state } = status;
  const untilMs = 'endedMs' in status ? status.endedMs : nowMs;
  const common = { state, release, startedMs, durationMs: untilMs - startedMs };
  if (state === 'running') return { ...common, state: stuckMs <= nowMs ? 'stuck' : state, step: status.step };
  if (state === 'paused') return { ...common, reason: status.reason };
  if (state === 'completed') return { ...common, result: status.result };
  return { ...common, error: formatError(status.error) };
}

export function getStepState(step: Step, nowMs: number): string {
  const { block, failures, isDiscarded, isStopping, outcome } = step;
  if (isDiscarded) return 'discarded';
  if (outcome) return { value: 'completed', error: 'failed', unknown: 'in-doubt' }[outcome.kind];
  if (block) return block;
  if (isStopping) return 'cancelling';
  if (getStuckMs(step) <= nowMs) return 'stuck';
  return failures ? 'retrying' : 'pending';
}

/** Returns the result of a step, or the text of its error. A pending step has neither. */
export function readOutcome({ outcome }: Step): { readonly result?: unknown; readonly error?: string } {
  if (!outcome) return {};
  if (outcome.kind === 'value') return { result: decode(outcome.data) };
  return { error: formatError(decode(outcome.data) as RunError) };
}

export function readArguments({ args, call, kind }: Step): unknown {
  const encoded = args ?? call?.args;
  if (encoded !== undefined) return decode(encoded);
  return kind === 'sleep' || kind === 'signal' ? undefined : '(too large for the journal)';
}

function decode(encoded: string): unknown {
  return decodeValue(keyToBytes(encoded));
}

/** Omits the code `CommandRejected`, which every error of the user's own code has. */
export function formatError({ code, message }: RunError): string {
  return code === 'CommandRejected' ? message : `${code}: ${message}`;
}
