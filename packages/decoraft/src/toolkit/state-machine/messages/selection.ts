/** Finds the letters that an operator has selected, and describes them. */
import {
  type DroppedMessages,
  type MachineId,
  MAX_LISTED_MESSAGES,
  type MessageList,
  type MessageRecord,
  type MessageSelection,
  toJson,
} from '../../protocol/index.js';
import type { ReplicaContext } from '../registry/replica-context.js';
import { isRange, type Message } from '../entry/delivery.js';
import type { Mailbox, Mailboxes } from './mailboxes.js';
import { getKind, type Letter } from './message.js';
import type { MessageState, StoppedLetter } from './message-state.js';

/** The most characters that a record shows of its arguments, if the list has several records. */
const MAX_ARGUMENTS_LENGTH = 2_048;
/** The most characters that a record shows of its arguments, if the operator has selected only this one. */
const MAX_SINGLE_ARGUMENTS_LENGTH = 1_000_000;
/** A list sorts and cuts its candidates whenever it has this many, because the heap may be nearly full of letters. */
const MAX_CANDIDATES = 10 * MAX_LISTED_MESSAGES;

/**
 * Returns the command of a message as `machine.method`. The names are those that the group has activated, not those
 * of this build, so they are equal on all replicas.
 */
export function formatCommand(core: ReplicaContext, { machine, operation }: Message): string {
  const { machines } = core;
  const command =
    machines.findTable(machine)?.operations.get(operation) ??
    machines.removals.get(machine)?.commands.find(({ id }) => id === operation);
  return `${formatMachine(core, machine)}.${command?.name ?? `#${operation}`}`;
}

function formatMachine({ machines }: ReplicaContext, machine: MachineId): string {
  return (machines.findTable(machine) ?? machines.removals.get(machine))?.name ?? `#${machine}`;
}

/** See `MessageRecord.key`. */
function describeReceiver({ codec }: ReplicaContext, message: Message): string | undefined {
  return isRange(message) ? (codec.decode(message.args) as [string])[0] : message.key;
}

/** Returns the mailboxes of the letters that are `running`, or else of those that are `waiting`. */
export function listMailboxes(mailboxes: Mailboxes, state: MessageSelection['state']): readonly Mailbox[] {
  const stopped = mailboxes.listStopped();
  if (state !== 'running') return stopped;
  return [...mailboxes.ranges.toArray(), ...stopped.filter(({ first }) => isRange(first.message))];
}

/** Returns the test for all conditions of a selection, except for its `state`. */
export function createFilter(core: ReplicaContext, selection: MessageSelection): (letter: Letter) => boolean {
  const { command, from = 0, key, to = Infinity } = selection;
  const hasCommand = (message: Message): boolean =>
    command === formatMachine(core, message.machine) || command === formatCommand(core, message);
  return ({ id, message }) =>
    id >= from &&
    id <= to &&
    (key === undefined || key === describeReceiver(core, message)) &&
    (command === undefined || hasCommand(message));
}

/** Counts the selected letters, and describes those with the lowest IDs. */
export function listMessages(
  core: ReplicaContext,
  state: MessageState,
  selection: MessageSelection,
): MessageList {
  const isSelected = createFilter(core, selection);
  const letters = selection.state === 'failed' ? state.deadLetters.values() : listPending(state, selection);
  let candidates: StoppedLetter[] = [];
  let count = 0;
  let lastId = 0;
  for (const letter of letters) {
    if (!isSelected(letter)) continue;
    count += 1;
    lastId = Math.max(lastId, letter.id);
    candidates.push(letter);
    if (candidates.length === MAX_CANDIDATES) candidates = keepLowestIds(candidates);
  }
  const maxLength = count === 1 ? MAX_SINGLE_ARGUMENTS_LENGTH : MAX_ARGUMENTS_LENGTH;
  const records = keepLowestIds(candidates).map((letter) => toRecord(core, letter, maxLength));
  const dropped = listDropped(state, selection);
  return { count, lastId, records, ...(dropped.length > 0 && { dropped }) };
}

function listDropped({ dropped }: MessageState, selection: MessageSelection): readonly DroppedMessages[] {
  const { command: name, from = 0, key, state } = selection;
  // Dropped messages have left neither IDs nor keys.
  if (state !== 'failed' || from > 0 || key !== undefined) return [];
  return Array.from(dropped, ([command, count]) => ({ command, count })).filter(
    ({ command }) => name === undefined || command === name || command.startsWith(`${name}.`),
  );
}

function keepLowestIds(letters: readonly StoppedLetter[]): StoppedLetter[] {
  return letters.toSorted((left, right) => left.id - right.id).slice(0, MAX_LISTED_MESSAGES);
}

/** Yields the letters in a state. Each has the error that stops the first letter of its mailbox. */
export function* listPending(
  { mailboxes }: MessageState,
  { state }: MessageSelection,
): Iterable<StoppedLetter> {
  for (const { letters, place, reason } of listMailboxes(mailboxes, state)) {
    const error = place?.kind === 'ranges' ? undefined : reason;
    for (let entry = letters.firstEntry; entry; entry = entry.after)
      yield { id: entry.item.id, message: entry.item.message, error };
  }
}

function toRecord(core: ReplicaContext, letter: StoppedLetter, maxArgumentsLength: number): MessageRecord {
  const { error, id, message } = letter;
  const { principal, sender, timeMs } = message;
  const key = describeReceiver(core, message);
  const values = core.codec.decode(message.args) as unknown[];
  // The first argument of a message to an entity is its key, which the record has already.
  const array = toJson(key === undefined ? values : values.slice(1));
  const withoutBrackets = array.slice(1, -1);
  return {
    id,
    kind: getKind(message),
    sender,
    command: formatCommand(core, message),
    key,
    args: shorten(withoutBrackets, maxArgumentsLength),
    principal: principal?.id,
    timeMs,
    error,
    ...(isRange(message) && { reached: message.range.sent }),
  };
}

/** Cuts a text to `maxLength` characters, including an ellipsis. */
export function shorten(text: string, maxLength: number): string {
  const start = text.length > maxLength ? `${text.slice(0, maxLength - 1)}…` : text;
  // The detour through UTF-8 copies the text, because a slice would keep all of the original in memory. It also
  // replaces half of a surrogate pair that the cut has left.
  return new TextDecoder().decode(new TextEncoder().encode(start));
}
