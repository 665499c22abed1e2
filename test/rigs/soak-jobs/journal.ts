import { openSync, readFileSync, writeSync } from 'node:fs';
import { monotonicMs } from '../blackbox/processes/monotonic.js';

/** An observation of a worker, or a fault that the test has injected into a worker. */
export type Observation =
  | { readonly kind: 'enqueued'; readonly key: string }
  | { readonly kind: 'delivered'; readonly key: string; readonly attempt: number; readonly token: number }
  /** The item that the handler forwarded has arrived, as item `id` of the second queue. */
  | { readonly kind: 'forwarded'; readonly key: string; readonly id: number }
  | ({ readonly kind: 'runStarted'; readonly attempt: number; readonly token: number } & Run)
  | ({ readonly kind: 'runEnded'; readonly lateMs: number } & Run)
  | { readonly kind: 'granted'; readonly locks: readonly string[]; readonly token: number }
  | { readonly kind: 'released' | 'aborted'; readonly token: number }
  /** A call has failed in a way that faults explain. */
  | { readonly kind: 'error'; readonly code: string }
  /** Something that no fault excuses. */
  | { readonly kind: 'bug'; readonly message: string }
  | { readonly kind: 'started' | 'killed' | 'paused' | 'resumed' };

interface Run {
  readonly job: string;
  readonly dueMs: number;
}

/** `atMs` is on the monotonic clock that all processes share. */
export type Entry = Observation & { readonly worker: string; readonly atMs: number };

/** Returns a function that appends to the journal. It writes synchronously, so a kill loses nothing. */
export function openJournal(path: string): (worker: string, observation: Observation) => void {
  const file = openSync(path, 'a');
  return (worker, observation) => {
    writeSync(file, `${JSON.stringify({ atMs: monotonicMs(), worker, ...observation })}\n`);
  };
}

/** Returns the entries in order of time, without a last line that is still being written. */
export function readJournal(path: string): readonly Entry[] {
  const lines = readFileSync(path, 'utf8').split('\n').slice(0, -1);
  return lines.map((line) => JSON.parse(line) as Entry).toSorted((left, right) => left.atMs - right.atMs);
}
