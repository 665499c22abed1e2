import { ByteReader, concatBytes, NO_BYTES } from '#base';
import { type Call, type Outcome, toJson } from '#protocol';
import { decodeValue, encodeValue } from '#rpc';
import { type CallTable, type CommandPosition, decodeCall } from '#state-machine';
import type { CallRecord, CommandRecord } from './records.js';

const MAX_COMMANDS = 500;
/** Larger arguments and results are shown as their size. */
const MAX_VALUE_BYTES = 2_048;
const MAX_ATTACHED_BYTES = 4 << 20;
const MAX_TEXT_LENGTH = 2_048;
const LOGGED_CALL = { codec: { encode: encodeValue, decode: decodeValue }, ignoresContract: true };

interface StoredCommand {
  readonly table: CallTable | undefined;
  readonly position: CommandPosition;
  /** Sizes in bytes, because large values are dropped. */
  readonly argsSize: number;
  readonly resultSize: number;
  readonly error: string | undefined;
  call: Call;
  result: Uint8Array;
  record: CommandRecord | undefined;
}

/**
 * The latest commands that this node has applied, with their results, which the log lacks. Decodes only when
 * read.
 */
export class CommandHistory {
  readonly #ring: StoredCommand[] = [];
  #next = 0;
  /** Commands added since the last {@link detach}. */
  #attached = 0;
  #attachedBytes = 0;
  /** The value of `#attached` at the last {@link maintain}. */
  #attachedBefore = 0;

  /** @param table The table at the time of the command. */
  add(table: CallTable | undefined, call: Call, position: CommandPosition, outcome: Outcome): void {
    const result = outcome.kind === 'value' ? outcome.value : NO_BYTES;
    this.#ring[this.#next] = {
      table,
      position,
      argsSize: call.args.length,
      resultSize: result.length,
      error: outcome.kind === 'error' ? shorten(outcome.message) : undefined,
      call,
      result,
      record: undefined,
    };
    this.#next = (this.#next + 1) % MAX_COMMANDS;
    this.#attached++;
    this.#attachedBytes += call.args.length + result.length;
    if (this.#attachedBytes > MAX_ATTACHED_BYTES) this.detach();
  }

  /** Call it several times per second. Under load, commands are replaced before they need a copy. */
  maintain(): void {
    if (this.#attached - this.#attachedBefore < MAX_COMMANDS) this.detach();
    this.#attachedBefore = this.#attached;
  }

  /**
   * Copies the values of new commands, which keep whole messages in memory. The copies share one buffer:
   * during a garbage collection, V8 may mark for a millisecond at each allocation of a buffer.
   */
  detach(): void {
    const count = Math.min(this.#attached, MAX_COMMANDS);
    if (count === 0) return;
    const commands = Array.from({ length: count }, (_, age) => this.#ring.at(this.#next - 1 - age)!);
    const values = commands.flatMap(({ call, result }) => [dropIfLarge(call.args), dropIfLarge(result)]);
    const copies = new ByteReader(concatBytes(values));
    for (const command of commands) {
      const { args, machine, operation } = command.call;
      command.call = { machine, operation, args: copies.raw(dropIfLarge(args).length) };
      command.result = copies.raw(dropIfLarge(command.result).length);
    }
    this.#attached = this.#attachedBytes = this.#attachedBefore = 0;
  }

  /** @param isHidden Receives each command that has succeeded. `readResult` throws for a large result. */
  *newestFirst(isHidden?: (call: Call, readResult: () => unknown) => boolean): Iterable<CommandRecord> {
    for (let age = 1; age <= this.#ring.length; age++) {
      const command = this.#ring.at(this.#next - age)!;
      if (command.error === undefined && isHidden?.(command.call, () => decodeValue(command.result)))
        continue;
      yield (command.record ??= toRecord(command));
    }
  }
}

function dropIfLarge(bytes: Uint8Array): Uint8Array {
  return bytes.length > MAX_VALUE_BYTES ? NO_BYTES : bytes;
}

function toRecord({
  argsSize,
  call,
  error,
  position,
  result,
  resultSize,
  table,
}: StoredCommand): CommandRecord {
  const { index, ordinal, principal, session, term, time } = position;
  return {
    ...describeCall(table, call, argsSize),
    key: `${index}.${ordinal}`,
    index,
    term,
    timeMs: time,
    session,
    principal: principal?.id,
    hasFailed: error !== undefined,
    result: error ?? describeValues(resultSize, () => [decodeValue(result)]),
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
    args: describeValues(size, () => table && decodeCall('cmd', table, call, LOGGED_CALL)),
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
