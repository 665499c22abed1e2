import type { MessageError, MessageSelection, ResolveMessagesProposal } from '../../protocol/index.js';
import { isRange, type Message } from '../entry/delivery.js';
import { getKind, type Letter } from './message.js';
import { createFilter, formatCommand, listMailboxes } from './selection.js';
import type { MessageGroup, Messages } from './messages.js';

const DISCARDED: MessageError = { code: 'Unavailable', message: 'an operator has discarded the message' };

type Group = MessageGroup & { readonly messages: Messages };

/** Retries or discards the messages and timers that an operator has selected. Returns their number. */
export function resolveLetters(core: Group, { action, selection }: ResolveMessagesProposal): number {
  const { messages } = core;
  if (action === 'retry' && selection.state !== 'failed') return wakeSelected(core, selection);
  const letters = removeSelected(core, selection);
  for (const { message } of letters) {
    reportIntervention(core, message, action === 'retry' ? 'retried' : 'discarded');
    if (action === 'discard') messages.ranges.recordEnd(message, 'cancelled');
    // A failed timer is retried as a message. It has fired, so its owner can no longer cancel it, and may have
    // reused its ID.
    if (action === 'retry')
      messages.post(isRange(message) ? messages.ranges.renew(message) : { ...message, timer: undefined });
    else messages.fail(message, DISCARDED);
  }
  return letters.length;
}

/** Removes the selected letters, whether they are ready, stopped or dead, and returns them. Sends no replies. */
export function removeLetters(core: Group, isSelected: (letter: Letter) => boolean): readonly Letter[] {
  const { deadLetters, mailboxes } = core.messages.state;
  const dead = [...deadLetters.values()].filter(isSelected);
  for (const letter of dead) core.messages.state.removeDeadLetter(letter);
  const pending = mailboxes.extract(mailboxes.listAll(), isSelected);
  const removed = [...dead, ...pending];
  for (const { message } of removed) {
    reportIntervention(core, message, 'removed');
    core.messages.ranges.recordEnd(message, 'cancelled');
  }
  return removed;
}

function reportIntervention(core: Group, message: Message, verb: string): void {
  core.options.onIntervention?.(message, `${verb} the ${getKind(message)} ${formatCommand(core, message)}`);
}

/** Retries each waiting mailbox with a selected letter from its first letter, which keeps the order of its letters. */
function wakeSelected(core: Group, selection: MessageSelection): number {
  const { mailboxes } = core.messages.state;
  const isSelected = createFilter(core, selection);
  let total = 0;
  for (const mailbox of listMailboxes(mailboxes, selection.state)) {
    const count = mailbox.letters.toArray().filter(isSelected).length;
    if (count > 0 && mailbox.isWaiting) mailboxes.requeue(mailbox);
    total += count;
  }
  return total;
}

function removeSelected(core: Group, selection: MessageSelection): readonly Letter[] {
  const { state } = core.messages;
  const isSelected = createFilter(core, selection);
  if (selection.state !== 'failed')
    return state.mailboxes.extract(listMailboxes(state.mailboxes, selection.state), isSelected);
  const selected = [...state.deadLetters.values()].filter(isSelected);
  for (const letter of selected) state.removeDeadLetter(letter);
  return selected;
}
