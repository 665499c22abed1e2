/**
 * # Data that is in the heap as one piece
 *
 * A user's quota on disk may be larger than the heap. But a node holds all output of a command at once, and wakes all
 * fields of an entity at once. So each of the two has a far lower limit. Waiting would not make room in either: a
 * message or timer that exceeds one becomes a dead letter.
 */
import { DecoraftError, getMachineQuota } from '../../base/index.js';
import { isHook } from '../entry/delivery.js';
import type { CommandPosition } from '../entry/position.js';
import type { QuotaWarnings } from './quota-warnings.js';
import type { ObstructedCommand } from './obstacles.js';

/** Returns the limits `commandBytes` and `entityBytes`, which are equal; Infinity for a principal without quotas. */
export function getMaxPieceBytes({ principal, semantics }: CommandPosition): number {
  const { minBytes, quotaFraction } = semantics.quotas.pieces;
  if (!principal?.quotas) return Infinity;
  return Math.max(minBytes, Math.floor(quotaFraction * getMachineQuota(principal.quotas)));
}

/** Accepted work has the same overdraft as for a quota. */
function getAllowedBytes(command: ObstructedCommand): number {
  const { cause, cleanup, semantics } = command;
  return getMaxPieceBytes(command) * semantics.quotas.stopsAt[cleanup || isHook(cause) ? 'cleanup' : cause];
}

/** @param bytes The data that the command adds, its events and its result. */
export function assertCommandFits(command: ObstructedCommand, bytes: number): void {
  const limit = getAllowedBytes(command);
  if (bytes <= limit) return;
  const problem = `the command adds, publishes and returns ${bytes} bytes, above a user's limit of ${limit} commandBytes`;
  throw new DecoraftError('InvalidArgument', `${problem}; split it into smaller ones`, {
    data: { quota: 'commandBytes' },
  });
}

/** @param held The user's part of the fields, which the command has enlarged. */
export function assertEntityFits(command: ObstructedCommand, held: number, warnings: QuotaWarnings): void {
  const limit = getAllowedBytes(command);
  if (held <= limit) return;
  const { principal, time } = command;
  const user = principal!.id;
  warnings.noteRefusal(user, 'entityBytes', time);
  const problem = `${JSON.stringify(user)} would exceed its limit of ${limit} entityBytes in the fields of one entity`;
  throw new DecoraftError('Overloaded', `${problem}; delete some data, or move it to a table`, {
    data: { quota: 'entityBytes' },
  });
}
