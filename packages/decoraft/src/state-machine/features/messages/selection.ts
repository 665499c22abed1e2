/** Selects and describes letters for an operator. */
import {
  MAX_LISTED_MESSAGES,
  type MessageList,
  type MessageRecord,
  type MessageSelection,
  toJson,
} from '../../../protocol/index.js';
import type { Message } from '../../replica/delivery.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { Letter } from './message.js';
import type { DeadLetter, MessageState } from './message-state.js';

/** The length of the arguments in a list, and in a single record. */
const [LISTED_LENGTH, SINGLE_LENGTH] = [2_048, 1_000_000];

export const getKind = ({ timer }: Message): MessageRecord['kind'] =>
  timer === undefined ? 'message' : 'timer';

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
  const all = selection.state === 'failed' ? [...state.deadLetters.values()] : listWaiting(state);
  const selected = all.filter(createFilter(core, selection)).toSorted((left, right) => left.id - right.id);
  const maxLength = selected.length === 1 ? SINGLE_LENGTH : LISTED_LENGTH;
  const records = selected.slice(0, MAX_LISTED_MESSAGES).map(({ error, id, message }) => {
    const { args, key, principal, sender, timeMs } = message;
    const values = (core.codec.decode(args) as unknown[]).slice(key === undefined ? 0 : 1);
    const call = {
      command: getCommand(core, message),
      key,
      args: shorten(toJson(values).slice(1, -1), maxLength),
    };
    return { id, kind: getKind(message), sender, ...call, principal: principal?.id, timeMs, error };
  });
  return { count: selected.length, lastId: selected.at(-1)?.id ?? 0, records };
}

function listWaiting({ mailboxes }: MessageState): DeadLetter[] {
  return mailboxes.waiting
    .toArray()
    .flatMap(({ letters, reason }) =>
      letters.toArray().map(({ id, message }) => ({ id, message, error: reason })),
    );
}

/** Copies, because a slice keeps the whole text in memory and may split a surrogate pair. */
export function shorten(text: string, maxLength: number): string {
  const start = text.length > maxLength ? `${text.slice(0, maxLength - 1)}…` : text;
  return new TextDecoder().decode(new TextEncoder().encode(start));
}
