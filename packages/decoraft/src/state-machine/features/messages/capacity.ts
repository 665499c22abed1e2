import { DecoraftError } from '../../../base/index.js';
import { DEFAULT_GROUP_LIMITS } from '../../../protocol/index.js';
import { type Address, type Backlog, getAllowance, type Message } from '../../replica/delivery.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import { weigh } from './message.js';
import type { MessageState } from './message-state.js';

/** Clients may fill this part of the limits with messages for a receiver that waits. */
const WAITING_SHARE = 0.1;
/** When long chains have used up their budget, those with more than this part of it stop growing. */
const CHAIN_SHARE = 1 / 64;
/** The length of an error's text. Each dead letter counts with all of it, because texts may differ by platform. */
export const MAX_ERROR_LENGTH = 500;

/**
 * Decides who may add messages. Clients stop first, at the limits, which leaves room for the messages that
 * theirs will send. Long chains have a budget of their own, so that a runaway does not stop clients.
 */
export class Capacity {
  readonly #core: ReplicaCore;
  readonly #owner: { readonly state: MessageState };

  constructor(core: ReplicaCore, owner: { readonly state: MessageState }) {
    this.#core = core;
    this.#owner = owner;
  }

  /** Whether neighbours must keep their messages for now. Outgoing ones count last, lest two groups block each other. */
  get isFull(): boolean {
    const { messageBytes, messages } = this.#core.limits.current;
    const short = this.#short;
    return short.count >= messages || weigh(short) >= messageBytes || this.#totalBytes >= this.#maxBytes;
  }

  /** The used part of the room for dead letters: 1 is full. */
  get deadLetterFraction(): number {
    const { failed } = this.#owner.state;
    return (weigh(failed) + failed.count * MAX_ERROR_LENGTH) / this.#budget;
  }

  /** @throws DecoraftError `Overloaded` */
  admitFromClient(receiver: Address, added: Backlog): void {
    const { features, limits } = this.#core;
    const { messageBytes, messages } = limits.current;
    const { mailboxes } = this.#owner.state;
    const route = features.ownership.findRoute(receiver.key);
    const { count } = route === undefined ? this.#short : features.ownership.getOutgoing(route);
    if (count + added.count > messages)
      refuse(
        `more than ${messages} messages would wait for ${route ? `the group ${route}` : 'this group'}`,
        'messages',
      );
    const bytes = this.#totalBytes + weigh(added);
    if (bytes - weigh(mailboxes.inChains) > messageBytes || bytes > this.#maxBytes - this.#budget)
      refuse(`the pending messages would take ${bytes} bytes`, 'messageBytes');
    const mailbox = mailboxes.waiting.size > 0 ? mailboxes.findMessages(receiver) : undefined;
    if (!mailbox?.isWaiting) return;
    const problem = `${mailbox.count} messages already wait for this receiver`;
    if (mailbox.count > WAITING_SHARE * messages) refuse(problem, 'messages');
    if (weigh(mailbox) > WAITING_SHARE * messageBytes) refuse(problem, 'messageBytes');
  }

  /** A message may always send one of about its own size, so a full group drains. @throws DecoraftError `Overloaded` */
  admitFromAccepted(running: Message, added: Backlog): void {
    const isTimer = running.timer !== undefined;
    if (!isTimer && added.count === 1 && added.bytes <= weigh({ count: 1, bytes: running.args.length }))
      return;
    const bytes = this.#totalBytes + weigh(added);
    if (bytes > this.#maxBytes) refuse(`the pending messages would take ${bytes} bytes`, 'messageBytes');
    const { mailboxes } = this.#owner.state;
    const chain = weigh(mailboxes.inChains) > this.#budget && mailboxes.findChain(running.chain);
    if (chain && weigh(chain) > CHAIN_SHARE * this.#budget)
      refuse(`one message has multiplied to ${chain.count}, and may never end`, 'messageBytes');
  }

  /** The messages in this group, without long chains. */
  get #short(): Backlog {
    const { inChains, total } = this.#owner.state.mailboxes;
    return { count: total.count - inChains.count, bytes: total.bytes - inChains.bytes };
  }

  get #totalBytes(): number {
    return weigh(this.#owner.state.mailboxes.total) + weigh(this.#core.features.ownership.getOutgoing());
  }

  /** The bytes for long chains, and for dead letters. A lower limit only affects clients. */
  get #budget(): number {
    return Math.max(this.#core.limits.current.messageBytes, DEFAULT_GROUP_LIMITS.messageBytes);
  }

  get #maxBytes(): number {
    return getAllowance('message', this.#budget);
  }
}

function refuse(problem: string, limit: string): never {
  const remedy = `retry later, see \`decoraft messages\`, or raise the limit \`${limit}\``;
  throw new DecoraftError('Overloaded', `send: ${problem}; ${remedy}`);
}
