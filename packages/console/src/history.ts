import { type Call, type Outcome, toJson } from '@decoraft/protocol';
import { decodeValue, encodeValue } from '@decoraft/rpc';
import { type CallTable, type CommandPosition, decodeCall } from '@decoraft/state-machine';
import type { CallRecord, CommandRecord } from './records.js';

const MAX_COMMANDS = 500;
/** Larger arguments and results are shown as their size. */
const MAX_VALUE_BYTES = 2_048;
const MAX_TEXT_LENGTH = 2_048;
const NO_BYTES = new Uint8Array(0);
const CODEC = { encode: encodeValue, decode: decodeValue };

/** A reusable copy of a small value. The original would keep the whole message of its batch in memory. */
class ValueCopy {
  size = 0;
  #buffer = NO_BYTES;

  get bytes(): Uint8Array {
    return this.#buffer.slice(0, this.size);
  }

  set(bytes: Uint8Array): void {
    this.size = bytes.length;
    if (this.size > MAX_VALUE_BYTES) return;
    if (this.size > this.#buffer.length) this.#buffer = new Uint8Array(this.size);
    this.#buffer.set(bytes);
  }
}

interface StoredCommand extends Omit<Call, 'args'> {
  readonly table: CallTable | undefined;
  readonly position: CommandPosition;
  readonly args: ValueCopy;
  readonly result: ValueCopy;
  readonly error: string | undefined;
  record: CommandRecord | undefined;
}

/** The latest commands that this node has applied, with their results, which the log lacks. Decodes only when read. */
export class CommandHistory {
  readonly #ring: StoredCommand[] = [];
  #next = 0;

  /** @param table The table at the time of the command. */
  add(table: CallTable | undefined, call: Call, position: CommandPosition, outcome: Outcome): void {
    const oldest = this.#ring[this.#next];
    const args = oldest?.args ?? new ValueCopy();
    const result = oldest?.result ?? new ValueCopy();
    args.set(call.args);
    if (outcome.kind === 'value') result.set(outcome.value);
    const error = outcome.kind === 'error' ? shorten(outcome.message) : undefined;
    const { machine, operation } = call;
    this.#ring[this.#next] = { table, machine, operation, position, args, result, error, record: undefined };
    this.#next = (this.#next + 1) % MAX_COMMANDS;
  }

  *newestFirst(): Iterable<CommandRecord> {
    for (let age = 1; age <= this.#ring.length; age++) {
      const command = this.#ring.at(this.#next - age)!;
      yield (command.record ??= toRecord(command));
    }
  }
}

function toRecord({
  args,
  error,
  machine,
  operation,
  position,
  result,
  table,
}: StoredCommand): CommandRecord {
  const { index, ordinal, principal, session, term, time } = position;
  return {
    ...describeCall(table, { machine, operation, args: args.bytes }, args.size),
    key: `${index}.${ordinal}`,
    index,
    term,
    timeMs: time,
    session,
    principal: principal?.id,
    hasFailed: error !== undefined,
    result: error ?? describeValues(result.size, () => [decodeValue(result.bytes)]),
  };
}

/** Describes the call of a command. Never throws: a logged call may not fit its table. */
export function describeCall(
  table: CallTable | undefined,
  call: Call,
  size = call.args.length,
): Pick<CallRecord, 'name' | 'args'> {
  const method = table?.operations.get(call.operation)?.name ?? `#${call.operation}`;
  return {
    name: `${table?.name ?? `#${call.machine}`}.${method}`,
    args: describeValues(size, () => table && decodeCall('cmd', table, call, CODEC, false).args),
  };
}

function describeValues(size: number, decode: () => readonly unknown[] | undefined): string {
  try {
    const values = size <= MAX_VALUE_BYTES && decode();
    if (values)
      return shorten(values.map((value) => (value === undefined ? 'undefined' : toJson(value))).join(', '));
  } catch {
    // The outcome of the command has the reason.
  }
  return `<${size} bytes>`;
}

/** Copies, because a slice keeps the whole text in memory and may split a surrogate pair. */
function shorten(text: string): string {
  return text.length > MAX_TEXT_LENGTH ? `${Buffer.from(text.slice(0, MAX_TEXT_LENGTH)).toString()}…` : text;
}
