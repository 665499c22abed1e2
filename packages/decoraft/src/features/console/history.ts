import { ByteReader, ByteWriter, NO_BYTES } from '../../toolkit/base/index.js';
import {
  type Call,
  type MachineId,
  type OperationId,
  type Outcome,
  toJson,
} from '../../toolkit/protocol/index.js';
import { decodeValue, encodeValue } from '../../toolkit/rpc/index.js';
import type { Feature } from '../../toolkit/server/index.js';
import {
  type CallTable,
  type CommandPosition,
  decodeCall,
  type Replica,
} from '../../toolkit/state-machine/index.js';
import type { CallRecord, CommandRecord } from './records.js';

const MAX_COMMANDS = 500;
/** Larger arguments and results are shown as their size. */
const MAX_VALUE_BYTES = 2_048;
const MAX_TEXT_LENGTH = 2_048;
/** Enough for a buffer of its own: a smaller page would keep one in memory that it shares with others. */
const FIRST_PAGE_BYTES = 8_192;
const LOGGED_CALL = { codec: { encode: encodeValue, decode: decodeValue }, ignoresContract: true };

/** Up to {@link MAX_COMMANDS} encoded commands. The arrays have an element for each. */
interface Page {
  readonly writer: ByteWriter;
  readonly offsets: number[];
  readonly tables: (CallTable | undefined)[];
  count: number;
}

/** Receives a command that has succeeded. `readResult` throws for a large result. */
type IsHidden = (call: Call, readResult: () => unknown) => boolean;

/**
 * The latest commands that this node has applied, with their results, which the log lacks.
 *
 * They are copied into two pages, which are reused in turn. Objects or views would survive into the old
 * generation with the messages that they came in, and V8 collects the whole heap for every 64 MB of those.
 */
export class CommandHistory {
  #current: Page | undefined;
  #previous: Page | undefined;

  /** @param table The table at the time of the command. */
  add(table: CallTable | undefined, call: Call, position: CommandPosition, outcome: Outcome): void {
    const page = this.#current && this.#current.count < MAX_COMMANDS ? this.#current : this.#turnPage();
    page.offsets[page.count] = page.writer.length;
    page.tables[page.count++] = table;
    writeCommand(page.writer, call, position, outcome);
  }

  clear(): void {
    this.#current = undefined;
    this.#previous = undefined;
  }

  /** Must be read in one turn of the event loop. */
  *newestFirst(isHidden?: IsHidden): Iterable<CommandRecord> {
    let left = MAX_COMMANDS;
    for (const page of [this.#current, this.#previous]) {
      if (!page) return;
      const bytes = page.writer.finish();
      for (let at = page.count - 1; at >= 0 && left-- > 0; at--) {
        const reader = new ByteReader(bytes.subarray(page.offsets[at]));
        const record = readCommand(reader, page.tables[at], isHidden);
        if (record) yield record;
      }
    }
  }

  #turnPage(): Page {
    const page = this.#previous ?? {
      writer: new ByteWriter(FIRST_PAGE_BYTES),
      offsets: [],
      tables: [],
      count: 0,
    };
    page.writer.reset();
    page.count = 0;
    this.#previous = this.#current;
    return (this.#current = page);
  }
}

function writeCommand(writer: ByteWriter, call: Call, position: CommandPosition, outcome: Outcome): void {
  const { cause, index, ordinal, principal, session, term, time } = position;
  writer.f64(index).f64(ordinal).f64(term).f64(time);
  writer
    .f64(session ?? 0)
    .text(principal?.id ?? '')
    .u8(Number(cause === 'message'));
  writeValue(writer.u32(call.machine).u32(call.operation), call.args);
  if (outcome.kind === 'value') writeValue(writer.u8(0), outcome.value);
  else writer.u8(1).text(shorten(outcome.message));
}

function writeValue(writer: ByteWriter, bytes: Uint8Array): void {
  writer.u32(bytes.length);
  if (bytes.length <= MAX_VALUE_BYTES) writer.raw(bytes);
}

function readValue(reader: ByteReader): { readonly bytes: Uint8Array; readonly size: number } {
  const size = reader.u32();
  return { bytes: size <= MAX_VALUE_BYTES ? reader.raw(size) : NO_BYTES, size };
}

/** Returns `undefined` for a hidden command. */
function readCommand(
  reader: ByteReader,
  table: CallTable | undefined,
  isHidden: IsHidden | undefined,
): CommandRecord | undefined {
  const index = reader.f64();
  const ordinal = reader.f64();
  const term = reader.f64();
  const timeMs = reader.f64();
  const session = reader.f64() || undefined;
  const principal = reader.text() || undefined;
  const isMessage = reader.u8() === 1;
  const machine = reader.u32() as MachineId;
  const operation = reader.u32() as OperationId;
  const args = readValue(reader);
  const call = { machine, operation, args: args.bytes };
  const value = reader.u8() === 0 ? readValue(reader) : undefined;
  if (value && isHidden?.(call, () => decodeValue(value.bytes))) return undefined;
  return {
    ...describeCall(table, call, args.size),
    key: `${index}.${ordinal}`,
    index,
    term,
    timeMs,
    session,
    isMessage,
    principal,
    hasFailed: !value,
    result: value ? describeValues(value.size, () => [decodeValue(value.bytes)]) : reader.text(),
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

/** Records the latest commands of each group, and forgets all of them at an erasure. */
export const commandHistory: Feature = {
  name: 'console',
  attach({ replica }) {
    const history = new CommandHistory();
    histories.set(replica, history);
    replica.listen({
      onCommand(call, position, outcome) {
        const table = replica.machines.activations.of(call.machine) ?? replica.operator.findTable(call);
        history.add(table, call, position, outcome);
      },
      // A command does not say whose data it has.
      onErased: () => history.clear(),
    });
    return undefined;
  },
};

const histories = new WeakMap<Replica, CommandHistory>();

/** @param replica Its group must have the feature {@link commandHistory}. */
export const getHistory = (replica: Replica): CommandHistory => histories.get(replica)!;
