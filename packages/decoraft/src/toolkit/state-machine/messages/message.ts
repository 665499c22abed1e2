/** The size and the encoding of one message. */
import type { ByteReader, ByteWriter } from '../../base/index.js';
import {
  type Call,
  type MachineId,
  type MessageRecord,
  type OperationId,
  readPrincipal,
  type TimerId,
  writePrincipal,
} from '../../protocol/index.js';
import type { Address, Backlog, EntityRange, Message } from '../entry/delivery.js';

/** The estimated heap that a message takes in addition to its arguments and names. */
const OVERHEAD_BYTES = 512;

/**
 * A message or due timer with the ID that it has in this group. A letter never changes, so a snapshot can encode it
 * while later entries are applied.
 */
export interface Letter {
  /** See `MessageRecord.id`. */
  readonly id: number;
  readonly message: Message;
  /** Set for a range, and if the letter has left the shared mailbox: see `Mailboxes.setAside`. */
  readonly isAside?: boolean;
  /** Set for a dead letter whose receiver did not exist, if it is in the room for late letters. */
  readonly isLate?: boolean;
}

export const getKind = ({ timer }: Message): MessageRecord['kind'] =>
  timer === undefined ? 'message' : 'timer';

/** Returns the size of a backlog as the limit `messageBytes` counts it. */
export const weigh = ({ bytes, count }: Backlog): number => bytes + count * OVERHEAD_BYTES;

/** Adds a message to a backlog, or subtracts it. */
export function tally(
  backlog: Backlog,
  { args, key = '', principal, range, reply, sender }: Message,
  change: 1 | -1,
): void {
  const idBytes =
    (principal?.id.length ?? 0) + (principal?.actor?.length ?? 0) + (principal?.owner?.length ?? 0);
  const principalBytes = principal?.roles.reduce((sum, role) => sum + role.length, idBytes) ?? 0;
  const rangeBytes = range ? range.from.length + range.to.length : 0;
  backlog.count += change;
  backlog.bytes +=
    change *
    (args.length + key.length + sender.length + principalBytes + rangeBytes + (reply?.args.length ?? 0));
}

export function writeMessage(writer: ByteWriter, message: Message): ByteWriter {
  const { chain, hops, principal, range, reply, sender, timeMs, timer } = message;
  writeCall(writer, message);
  writer.u8(reply ? 1 : 0);
  if (reply) writeCall(writer, reply).u8(reply.isDeferred ? 1 : 0);
  writer.u8(message.isGuarded ? 1 : 0);
  writer.u8(range ? 1 : 0);
  if (range) writer.text(JSON.stringify(range));
  writer.text(sender).f64(timeMs);
  // No timer has the ID 0, so that number stands for a message.
  writer.u53(timer ?? 0);
  writer.u53(chain).u53(hops);
  writer.u8(principal ? 1 : 0);
  if (principal) writePrincipal(writer, principal);
  return writer;
}

/** Reads a message. Its arguments are copies, so the message does not keep the reader's buffer in memory. */
export function readMessage(reader: ByteReader): Message {
  return Object.assign(readCall(reader), {
    reply: reader.u8() === 1 ? { ...readCall(reader), isDeferred: reader.u8() === 1 } : undefined,
    isGuarded: reader.u8() === 1,
    range: reader.u8() === 1 ? (JSON.parse(reader.text()) as EntityRange) : undefined,
    sender: reader.text(),
    timeMs: reader.f64(),
    timer: (reader.u53() as TimerId) || undefined,
    chain: reader.u53(),
    hops: reader.u53(),
    principal: reader.u8() === 1 ? readPrincipal(reader) : undefined,
  });
}

function writeCall(writer: ByteWriter, { args, key = '', machine, operation }: Call & Address): ByteWriter {
  return writer.u32(machine).u32(operation).bytes(args).text(key);
}

function readCall(reader: ByteReader): Call & Address {
  return {
    machine: reader.u32() as MachineId,
    operation: reader.u32() as OperationId,
    args: new Uint8Array(reader.bytes()),
    key: reader.text() || undefined,
  };
}
