/** Selects and describes letters for an operator. */
import {
  MAX_LISTED_MESSAGES,
  type MessageList,
  type MessageSelection,
  toJson,
} from '../../../protocol/index.js';
import type { Message } from './delivery.js';
import type { ReplicaCore } from '../replica-core.js';
import { getKind, type Letter } from './message.js';
import type { DeadLetter, MessageState } from './message-state.js';

/** The length of the arguments in a list, and in a single record. */
const [LISTED_LENGTH, SINGLE_LENGTH] = [2_048, 1_000_000];

/** Returns `machine.method`, with the activated names, which are equal on all replicas. */
export function getCommand({ machines }: ReplicaCore, { machine, operation }: Message): string {
  const table = machines.findTable(machine);
  return `${table?.name ?? `#${machine}`}.${table?.operations.get(operation)?.name ?? `#${operation}`}`;
}

export function createFilter(core: ReplicaCore, selection: MessageSelection): (letter: Letter) => boolean {
  const { command, from = 0, key, to = Infinity } = selection;
  const hasCommand = (message: Message): boolean =>
    command === core.machines.findTable(message.machine)?.name || command === getCommand(core, message);
  return ({ id, message }) =>
    id >= from &&
    id <= to &&
    (key === undefined || key === message.key) &&
    (command === undefined || hasCommand(message));
}

export function listMessages(
  core: ReplicaCore,
  state: MessageState,
  selection: MessageSelection,
): MessageList {
  const isSelected = createFilter(core, selection);
  let [first, count, lastId] = [[] as DeadLetter[], 0, 0];
  // Keeps few of them, because the heap may be full of messages.
  for (const letter of selection.state === 'failed' ? state.deadLetters.values() : listWaiting(state)) {
    if (!isSelected(letter)) continue;
    count += 1;
    lastId = Math.max(lastId, letter.id);
    if (first.push(letter) === 10 * MAX_LISTED_MESSAGES) first = keepFirst(first);
  }
  const maxLength = count === 1 ? SINGLE_LENGTH : LISTED_LENGTH;
  const records = keepFirst(first).map(({ error, id, message }) => {
    const { args, key, principal, sender, timeMs } = message;
    const values = (core.codec.decode(args) as unknown[]).slice(key === undefined ? 0 : 1);
    const call = {
      command: getCommand(core, message),
      key,
      args: shorten(toJson(values).slice(1, -1), maxLength),
    };
    return { id, kind: getKind(message), sender, ...call, principal: principal?.id, timeMs, error };
  });
  return { count, lastId, records };
}

function keepFirst(letters: readonly DeadLetter[]): DeadLetter[] {
  return letters.toSorted((left, right) => left.id - right.id).slice(0, MAX_LISTED_MESSAGES);
}

function* listWaiting({ mailboxes }: MessageState): Iterable<DeadLetter> {
  for (const { letters, reason } of mailboxes.listStopped()) {
    for (let entry = letters.firstEntry; entry; entry = entry.after)
      yield { id: entry.item.id, message: entry.item.message, error: reason };
  }
}

/** Copies, because a slice keeps the whole text in memory and may split a surrogate pair. */
export function shorten(text: string, maxLength: number): string {
  const start = text.length > maxLength ? `${text.slice(0, maxLength - 1)}…` : text;
  return new TextDecoder().decode(new TextEncoder().encode(start));
}
