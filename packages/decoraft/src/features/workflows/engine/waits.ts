/**
 * Chooses the next step that can end, and sums up the others. Both visit every pending step, of which a run
 * may have thousands. So they work on plain copies, and do not read the journal through a command's proxies.
 */
import { findReadyCall, getStuckMs, type Journal, type Step } from './journal.js';
import type { AwaitedStep } from './replay.js';
import type { KeptSignal } from './signals.js';

/** The state of an awaited step. It is replaced when the step changes. */
export interface Wait {
  readonly awaited: AwaitedStep;
  readonly number: number;
  /** Set if the step has an outcome that the workflow has not received yet. */
  readonly endedMs: number | undefined;
  readonly dueMs: number;
  readonly stuckMs: number;
  readonly readyCall: Journal['readyCall'];
  readonly isStopping: boolean;
}

/** A reason to act on a step now. */
export interface Trigger {
  readonly kind: 'ended' | 'cancelled' | 'signal' | 'due';
  readonly wait: Wait;
  readonly timeMs: number;
  /** Orders the signals that have arrived at the same time. They precede other triggers of that time. */
  readonly sequence: number;
}

export interface Waiting extends Pick<Journal, 'readyCall' | 'stuckMs'> {
  readonly kind: 'waiting';
  /** The name of the oldest pending step. */
  readonly step: string;
  readonly dueMs: number;
}

export function createWait(awaited: AwaitedStep, number: number, step: Step): Wait {
  const call = findReadyCall(step);
  return {
    awaited,
    number,
    endedMs: step.endedMs,
    dueMs: step.dueMs ?? Infinity,
    stuckMs: getStuckMs(step),
    readyCall: call && [call.service, call.readyMs],
    isStopping: step.isStopping === true,
  };
}

/** Whether a cancellation ends a step, or keeps it from beginning. */
export function isInterrupted({ branch: { cancellation }, request }: AwaitedStep): boolean {
  if (cancellation !== 'requested' && cancellation !== 'abandoned') return false;
  if (request.isCancellable || request.kind === 'child') return true;
  return cancellation === 'abandoned' && 'durationMs' in request;
}

/**
 * Returns the trigger that has occurred first. Many may have piled up while the run was paused, and a race must
 * have the same winner as without the pause.
 */
export function findTrigger(
  waits: readonly Wait[],
  nowMs: number,
  peekSignal: (name: string) => KeptSignal | undefined,
): Trigger | undefined {
  const seenSignals = new Set<string>();
  let first: Trigger | undefined;
  const offer = (kind: Trigger['kind'], wait: Wait, timeMs: number, sequence = Infinity): void => {
    if (!first || timeMs < first.timeMs || (timeMs === first.timeMs && sequence < first.sequence))
      first = { kind, wait, timeMs, sequence };
  };
  for (const wait of waits) {
    const { kind, name } = wait.awaited.request;
    if (wait.endedMs !== undefined) {
      offer('ended', wait, wait.endedMs);
      continue;
    }
    if (!wait.isStopping && isInterrupted(wait.awaited)) offer('cancelled', wait, -Infinity);
    if (wait.dueMs <= nowMs) offer('due', wait, wait.dueMs);
    if (kind !== 'signal' || seenSignals.has(name)) continue;
    seenSignals.add(name);
    const signal = peekSignal(name);
    if (signal) offer('signal', wait, signal.timeMs, signal.sequence);
  }
  return first;
}

export function summarize(waits: readonly Wait[]): Waiting {
  const readyCall = waits.find((wait) => wait.readyCall)?.readyCall;
  return {
    kind: 'waiting',
    step: waits[0]?.awaited.request.name ?? '',
    dueMs: waits.reduce((firstMs, { dueMs }) => Math.min(firstMs, dueMs), Infinity),
    stuckMs: waits.reduce((firstMs, { stuckMs }) => Math.min(firstMs, stuckMs), Infinity),
    readyCall: readyCall && [...readyCall],
  };
}
