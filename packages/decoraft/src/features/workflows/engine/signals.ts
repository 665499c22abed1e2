/** The signals that a run keeps until its workflow receives them. */
import { assertInvariant, getUser } from '../../../toolkit/base/index.js';
import { createRejection } from './journal-codec.js';
import type { Encoded } from './journal.js';
import type { CommandPosition } from '../../../toolkit/state-machine/entry/position.js';
import type { Semantics } from '../../../toolkit/state-machine/semantics/versions.js';

/** The result of a call of a `@signal` method. */
export interface KeptSignal {
  readonly value: Encoded;
  readonly timeMs: number;
  /** The sender, if it has quotas. */
  readonly user?: string;
  /** Numbers the signals of all names in the order of their arrival. */
  readonly sequence: number;
}

/** The fields of a run's entity that store its signals. */
export interface SignalRecord {
  /** One queue for each name, so that a flood of one signal cannot keep out another that the run waits for. */
  queues: { readonly name: string; readonly signals: KeptSignal[]; bytes: number }[];
  signalCount: number;
}

/**
 * Refuses a signal if one journal could not receive it after those that its queue has already, or if its user has
 * taken its share of the queue.
 */
export function keepSignal(
  record: SignalRecord,
  name: string,
  value: Encoded,
  { principal, semantics, time: timeMs }: CommandPosition,
): void {
  const { maxBytes, maxSteps } = semantics.workflows;
  const user = getUser(principal);
  const queue = findQueue(record, name);
  const signal = { value, timeMs, sequence: record.signalCount, ...(user !== undefined && { user }) };
  record.signalCount += 1;
  if (!queue) return void record.queues.push({ name, signals: [signal], bytes: value.length });
  if (queue.signals.length >= maxSteps || queue.bytes + value.length > maxBytes)
    throw createRejection(
      'too-many-signals',
      `the run has not received ${queue.signals.length} earlier signals ${name}; retry later`,
    );
  if (user !== undefined) assertShare(queue.signals, signal, user, semantics);
  queue.signals.push(signal);
  queue.bytes += value.length;
}

function assertShare(
  queued: readonly KeptSignal[],
  signal: KeptSignal,
  user: string,
  semantics: Semantics,
): void {
  const { findExcess } = semantics.quotas;
  const { maxBytes, maxSteps } = semantics.workflows;
  // A large signal counts as several, so that one share covers both limits of a queue.
  const weighSignal = ({ value }: KeptSignal): number => 1 + Math.floor((value.length * maxSteps) / maxBytes);
  const shared = { limit: maxSteps, used: 0 };
  let held = 0;
  for (const other of queued) {
    const weight = weighSignal(other);
    shared.used += weight;
    if (other.user === user) held += weight;
  }
  const excess = findExcess({ user, name: 'signals', held, added: weighSignal(signal), shared });
  if (excess)
    throw createRejection(
      'too-many-signals',
      `${JSON.stringify(user)} has used its share of the signals that wait in this run; retry later`,
    );
}

export function peekSignal(record: SignalRecord, name: string): KeptSignal | undefined {
  return findQueue(record, name)?.signals[0];
}

/** Removes the signal that {@link peekSignal} has returned, and returns its value. */
export function takeSignal(record: SignalRecord, name: string): Encoded {
  const queue = findQueue(record, name);
  const value = queue?.signals.shift()?.value;
  assertInvariant(queue !== undefined && value !== undefined, 'only a kept signal can be taken');
  queue.bytes -= value.length;
  return value;
}

function findQueue({ queues }: SignalRecord, name: string) {
  return queues.find((queue) => queue.name === name);
}
