import {
  describeOperation,
  type IssuedCommand,
  issuedCommands,
  assertLinearizable,
  assertExactlyOnce,
  assertSessionOrder,
  type Operation,
} from 'decoraft/internal/testing';
import type { Entry, Witness } from '../processes/journal.machine.js';
import {
  type CommandCall,
  commandName,
  isCommand,
  isRead,
  type ReadCall,
  type Recorded,
  type RecordedCommand,
} from '../processes/calls.js';
import { journalModel, type Shown } from './journal-model.js';
import type { ChangeLog } from './change-log.js';

/** Errors that faults can cause. Any other error is a bug. */
const EXPECTED_CODES = new Set([
  'Indeterminate',
  'SessionExpired',
  'Unavailable',
  'NoLeader',
  'Overloaded',
  'DeadlineExceeded',
  'Behind',
  'NotLeader',
]);
const MAX_STEPS = 20_000_000;

/** Checks that calls end with a result or an error that faults can cause. */
export function unexpectedErrors(history: readonly Recorded[]): readonly string[] {
  return history
    .filter(({ outcome }) => outcome.kind !== 'returned' && !EXPECTED_CODES.has(outcome.reason))
    .map((operation) => `an error that no fault explains: ${describeOperation(operation)}`);
}

/**
 * Checks that acknowledged commands were applied once, unknown ones at most once, and rejected ones never.
 */
export function assertAppliedOnce(history: readonly Recorded[], witnesses: readonly Witness[]): void {
  const effects = witnesses.flatMap(({ client, last, skipped, twice }) => {
    const missing = new Set(skipped);
    const applied = Array.from({ length: last }, (_, at) => at + 1).filter((number) => !missing.has(number));
    return [...applied, ...twice].map((number) => ({ id: commandName(client, number), index: number }));
  });
  assertExactlyOnce('the journal', issued(history), effects);
}

function issued(history: readonly Recorded[]): readonly IssuedCommand[] {
  return history
    .filter(isCommand)
    .flatMap((command) => issuedCommands([command], ({ number }) => commandName(command.process, number)));
}

/** Checks that the commands of each client were applied in the order in which it issued them. */
export function outOfOrder(witnesses: readonly Witness[]): readonly string[] {
  return witnesses
    .filter(({ late }) => late.length > 0)
    .map(({ client, late }) => {
      const first = commandName(client, late[0] ?? 0);
      return `${late.length} commands of ${client} were applied after later ones, first ${first}`;
    });
}

/** Checks that every read, at any consistency level, returned the value that the key had at that version. */
export function findWrongResults(history: readonly Recorded[], changeLog: ChangeLog): readonly string[] {
  const isTrue = (key: string, { sum, text, version }: Entry): boolean => {
    if (version === 0) return sum === 0 && text === '';
    const change = changeLog.of(key)[version - 1];
    return change?.sum === sum && change.text === text;
  };
  return history
    .filter((operation) => isCommand(operation) || isRead(operation))
    .filter(({ input, outcome }) => outcome.kind === 'returned' && !isTrue(input.key, outcome.output))
    .map((operation) => `saw a state that never existed: ${describeOperation<unknown, unknown>(operation)}`);
}

/** Checks that reads with a token return at least the state that the token's owner had seen. */
export function lessThanTokens(history: readonly Recorded[]): readonly string[] {
  return history
    .filter(isRead)
    .filter(({ input, outcome }) => outcome.kind === 'returned' && outcome.output.index < input.min)
    .map((read) => `older than its token: ${describeOperation<unknown, unknown>(read)}`);
}

/** Checks that commands and linearizable reads have a valid sequential order. */
export function assertLinearizableCalls(history: readonly Recorded[], changeLog: ChangeLog): void {
  const calls = history.flatMap((operation): readonly Operation<CommandCall | ReadCall, Shown>[] => {
    if (isCommand(operation)) return settled(operation, changeLog);
    if (!isRead(operation) || !['linearizable', 'lease'].includes(operation.input.level)) return [];
    const { outcome } = operation;
    if (outcome.kind !== 'returned') return [];
    return [{ ...operation, outcome: { ...outcome, output: { ...outcome.output, isDone: false } } }];
  });
  const verdict = assertLinearizable(journalModel(), calls, { maxSteps: MAX_STEPS });
  if (verdict.kind === 'undecided')
    throw new Error(`could not decide whether ${verdict.part} is linearizable`);
}

/**
 * If a command of unknown outcome changed something, the recorded changes show its result. It may have been
 * applied at any later time. This avoids searching over all outcomes. Unknown commands without a change can
 * be ignored.
 */
function settled(command: RecordedCommand, changeLog: ChangeLog): readonly Operation<CommandCall, Shown>[] {
  const { input, outcome, process } = command;
  if (outcome.kind !== 'unknown') return [{ ...command, outcome }];
  const change = changeLog.by(process, input.number);
  if (!change) return [];
  const { sum, text, version } = change;
  const at = { atMs: Infinity, sequence: Infinity };
  return [{ ...command, outcome: { kind: 'returned', at, output: { sum, text, version, isDone: true } } }];
}

/** Checks that non-local reads of a client never go back, and include its writes and received events. */
export function assertMonotonic(history: readonly Recorded[]): void {
  assertSessionOrder(history.map(backdateEvent), ({ input, outcome }) => {
    if (input.kind === 'received') return { of: 'the journal', version: input.change.index };
    if (outcome.kind !== 'returned' || !outcome.output) return undefined;
    if (input.kind === 'read' && input.level === 'local') return undefined;
    return { of: 'the journal', version: outcome.output.index };
  });
}

/** An event may arrive long after its change and still be new to the subscriber. */
function backdateEvent(operation: Recorded): Recorded {
  if (operation.input.kind !== 'received') return operation;
  return { ...operation, invoked: { ...operation.invoked, sequence: -1 } };
}
