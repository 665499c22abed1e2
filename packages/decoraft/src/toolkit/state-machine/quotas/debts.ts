/**
 * # Debts
 *
 * A message that waits for its user's quota also stops the later messages from its sender to its receiver, also
 * those of other users. So accepted messages may take a user above its quotas, into *debt*, and the group refuses the
 * commands that would send more. With a quota of 10 MB:
 *
 * - Above 10 MB, the user's commands are refused if they add data, or send a message with data.
 * - Between 10 and 20 MB, they can only send ever shorter messages, which may delete data elsewhere.
 * - Above 20 MB, its timers wait if they add data, and so do messages that add far more than they carry.
 * - Above 25 MB, its commands cannot even send to a receiver that declares that it adds nothing.
 * - Above 30 MB, all its messages wait if they add data. Only work that multiplies gets that far.
 * - A message that delays other users only waits for seconds. Then it may fill 40 MB, or becomes a dead letter.
 */
import type { Semantics } from '../semantics/versions.js';
import { type Message, weighCall } from '../entry/delivery.js';
import type { QuotaNeed } from '../entry/shortage.js';

/** The holdings that a message can add to, and that its sender does not check by sending it. */
export const DEBT_HOLDINGS = ['entities', 'storedBytes', 'machineBytes', 'timers'] as const;

export type DebtHolding = (typeof DEBT_HOLDINGS)[number];

/** A message that the running command is about to send. */
export interface Sending {
  readonly argumentBytes: number;
  /** The weight of all messages of the command so far, including this one. */
  readonly totalWeight: number;
  /** `undefined` unless the receiver lists its `commandsThatAddData`. */
  readonly addsData: boolean | undefined;
}

/** Whether a message adds about as much as it carries, so that the quota `messages` limits the debt that it causes. */
export function isLight(
  message: Message,
  { added, holding }: Pick<QuotaNeed, 'added' | 'holding'>,
  { light }: Semantics['quotas'],
): boolean {
  // A message with a reply is the step of a run. No check of the debt precedes it, and its wait stops only that run.
  if (message.timer !== undefined || message.reply || message.hops >= light.hops) return false;
  const addedPerKib = added / weighCall(message);
  if (isSize(holding)) return addedPerKib <= light.bytes;
  return addedPerKib <= (holding === 'messages' ? light.messages : light.others);
}

/**
 * Returns the multiple of a quota up to which a user may send a short message. The shorter, the higher: a user that
 * has sent `put(id, text)` until it was refused can still send `delete(id)`.
 */
export function getShortOverdraft(
  argumentBytes: number,
  { shortBytes, stopsAt }: Semantics['quotas']['debts'],
): number {
  return stopsAt.empty - ((stopsAt.empty - stopsAt.ordinary) * argumentBytes) / shortBytes;
}

export function isSize(holding: QuotaNeed['holding']): boolean {
  return holding === 'storedBytes' || holding === 'machineBytes';
}
