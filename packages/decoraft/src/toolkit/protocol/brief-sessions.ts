/**
 * # Brief sessions
 *
 * A session has two jobs. It filters repeated commands, and it is a *lease*: its heartbeats keep locks and
 * subscriptions alive. After a split, the root group opens each lease and copies it to all its parts
 * (shards), so a lease is work for every node.
 *
 * Most web pages only need the filter. A *brief* session does only that job. It lives in the group that runs
 * its commands, has no heartbeats, and ends without a call of any machine.
 *
 * 1. A client requests a brief session with its first commands. The reply names the session. The client gets
 *    a lease instead if the root does not support brief sessions yet, or if those commands need a lease. A
 *    part that does not support brief sessions refuses the request.
 * 2. A command that needs a lease *seals* the brief session. A sealed session still returns its stored
 *    replies, but refuses all other requests with {@link createLeaseError}. A refused request has not run,
 *    and never will.
 * 3. The client waits for the replies to all requests of the sealed session. It then repeats the refused
 *    commands in a lease, in their order, and keeps using leases.
 */
import { ByteReader, ByteWriter, createRefusal, DecoraftError } from '../base/index.js';
import type { MachineId, OperationId, SessionId } from './ids.js';

/** Marks a session ID as brief, in entries and in snapshots. Log indexes stay below this bit for 140 years. */
const BRIEF_BIT = 2 ** 52;

/**
 * The leader ends a brief session after this multiple of its timeout without a command. The session holds no lock, and
 * a new one costs a further entry, which a page should not pay after each pause of its user.
 */
export const BRIEF_TIMEOUT_FACTOR = 4;

export const isBriefSession = (session: SessionId): boolean => session >= BRIEF_BIT;

/** @param serial Must be below 2^52, and higher for each session of a group. */
export const toSessionId = (serial: number, isBrief = false): SessionId =>
  (isBrief ? serial + BRIEF_BIT : serial) as SessionId;

export function createLeaseError(): DecoraftError {
  const message = 'a brief session cannot hold anything; repeat the request in a lease';
  return createRefusal('SessionExpired', message, { needsLease: true });
}

/** A command without its arguments, in a request of `GROUP_METHOD.mayHold`. */
export type CommandName = readonly [machine: MachineId, operation: OperationId];

/** Bounds the work of one such request. */
export const MAX_COMMAND_NAMES = 1_000;

export function encodeCommandNames(commands: readonly CommandName[]): Uint8Array {
  const writer = new ByteWriter();
  for (const [machine, operation] of commands) writer.u32(machine).u32(operation);
  return writer.finish();
}

/** @throws DecoraftError `InvalidArgument` above {@link MAX_COMMAND_NAMES}. */
export function decodeCommandNames(bytes: Uint8Array): readonly CommandName[] {
  const reader = new ByteReader(bytes);
  const commands: CommandName[] = [];
  while (reader.remaining > 0) {
    if (commands.length === MAX_COMMAND_NAMES)
      throw new DecoraftError(
        'InvalidArgument',
        `the request names over ${MAX_COMMAND_NAMES} commands; send fewer`,
      );
    commands.push([reader.u32() as MachineId, reader.u32() as OperationId]);
  }
  return commands;
}
