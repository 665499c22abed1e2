import type { ByteReader, ByteWriter } from '../../../base/index.js';
import {
  type Call,
  type MachineId,
  type MessageRecord,
  type OperationId,
  readPrincipal,
  type TimerId,
  writePrincipal,
} from '../../../protocol/index.js';
import type { Address, Backlog, Message } from './delivery.js';

/** The heap that a message takes in addition to its arguments. */
const OVERHEAD_BYTES = 512;

/** A message in this group. Never changes, so a snapshot can read it later. */
export interface Letter {
  /** See `MessageRecord.id`. */
  readonly id: number;
  readonly message: Message;
  /** Whether it has left the mailbox that all senders share: see `Mailboxes.setAside`. */
  readonly isAside?: boolean;
}

export const getKind = ({ timer }: Message): MessageRecord['kind'] =>
  timer === undefined ? 'message' : 'timer';

/** Returns the size that counts towards the limit `messageBytes`. */
export const weigh = ({ bytes, count }: Backlog): number => bytes + count * OVERHEAD_BYTES;

/** Adds a message to a backlog, or subtracts it. */
export function tally(
  backlog: Backlog,
  { args, key = '', principal, reply, sender }: Message,
  change: 1 | -1,
): void {
  const principalBytes = principal?.roles.reduce((sum, role) => sum + role.length, principal.id.length) ?? 0;
  backlog.count += change;
  backlog.bytes +=
    change * (args.length + key.length + sender.length + principalBytes + (reply?.args.length ?? 0));
}

export function writeMessage(writer: ByteWriter, message: Message): ByteWriter {
  const { chain, hops, principal, reply, sender, timeMs, timer = 0 } = message;
  writeCall(writer, message).u8(reply ? 1 : 0);
  if (reply) writeCall(writer, reply);
  writer.text(sender);
  writer.f64(timeMs).u53(timer).u53(chain).u53(hops);
  return principal ? writePrincipal(writer.u8(1), principal) : writer.u8(0);
}

/** The result shares no memory with the reader. */
export function readMessage(reader: ByteReader): Message {
  return Object.assign(readCall(reader), {
    reply: reader.u8() === 1 ? readCall(reader) : undefined,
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
