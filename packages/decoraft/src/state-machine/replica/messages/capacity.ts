import { DecoraftError } from '../../../base/index.js';
import { DEFAULT_GROUP_LIMITS } from '../../../protocol/index.js';
import { type Address, type Backlog, type Message } from './delivery.js';
import type { ReplicaCore } from '../replica-core.js';
import { weigh } from './message.js';
import type { MessageState } from './message-state.js';

/** Clients may fill this part of the limits with messages for a receiver that waits. */
const WAITING_SHARE = 0.1;
/** A chain or a mailbox is large above this part of the budget. */
const LARGE = 1 / 64;
/** The total of pending messages, in budgets, at which each kind of sender stops adding to it. */
const STOPS_AT = { largeChain: 2, largeMailbox: 3.5, client: 3.75, accepted: 4, relay: 4.25 } as const;
/** The length of an error's text. Each dead letter counts with all of it, because texts may differ by platform. */
export const MAX_ERROR_LENGTH = 500;

/**
 * Decides who may add messages. Clients stop at the limits, which leaves room for the messages that theirs will
 * send. Large chains and mailboxes may fill only a part of that room, so that a runaway stops no other sender.
 */
export class Capacity {
  readonly #core: ReplicaCore;
  readonly #owner: { readonly state: MessageState };

  constructor(core: ReplicaCore, owner: { readonly state: MessageState }) {
    this.#core = core;
    this.#owner = owner;
  }

  /**
   * Whether a neighbour must keep its messages and retry. Ignores what may wait for that neighbour, or two groups
   * could block each other.
   */
  isFullFor(neighbour: string): boolean {
    const { features, limits } = this.#core;
    const bytes = this.#totalBytes - weigh(features.ownership.getOutgoing(neighbour));
    if (bytes >= STOPS_AT.accepted * this.#budget) return true;
    const { messageBytes, messages } = limits.current;
    const { waiting } = this.#owner.state.mailboxes;
    return waiting.size === 0 && (this.#direct.count >= messages || weigh(this.#direct) >= messageBytes);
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
    const { count } = route === undefined ? this.#direct : features.ownership.getOutgoing(route);
    if (count + added.count > messages)
      refuse(
        `more than ${messages} messages would wait for ${route ? `the group ${route}` : 'this group'}`,
        'messages',
      );
    const bytes = this.#totalBytes + weigh(added);
    if (bytes - weigh(mailboxes.inChains) > messageBytes || bytes > STOPS_AT.client * this.#budget)
      refuse(`the pending messages would take ${bytes} bytes`, 'messageBytes');
    const mailbox = mailboxes.waiting.size > 0 ? mailboxes.findMessages(receiver) : undefined;
    if (!mailbox?.isWaiting) return;
    const problem = `${mailbox.count} messages already wait for this receiver`;
    if (mailbox.count > WAITING_SHARE * messages) refuse(problem, 'messages');
    if (weigh(mailbox) > WAITING_SHARE * messageBytes) refuse(problem, 'messageBytes');
  }

  /** A message that sends a single one, which is no larger, never waits. @throws DecoraftError `Overloaded` */
  admitFromAccepted({ args, chain, timer }: Message, receiver: Address, added: Backlog): void {
    const isRelay = timer === undefined && added.count === 1;
    if (isRelay && added.bytes <= args.length) return;
    const bytes = this.#totalBytes + weigh(added);
    if (bytes > STOPS_AT[isRelay ? 'relay' : 'accepted'] * this.#budget)
      refuse(`the pending messages would take ${bytes} bytes`, 'messageBytes');
    if (isRelay || bytes <= STOPS_AT.largeChain * this.#budget) return;
    const { mailboxes } = this.#owner.state;
    const isLarge = (backlog?: Backlog): boolean =>
      backlog !== undefined && weigh(backlog) > LARGE * this.#budget;
    if (isLarge(mailboxes.findChain(chain))) refuse('one message keeps multiplying', 'messageBytes');
    if (bytes > STOPS_AT.largeMailbox * this.#budget && isLarge(mailboxes.findMessages(receiver)))
      refuse('the messages for this receiver fill the group', 'messageBytes');
  }

  /** The messages in this group, without those that other messages have sent. */
  get #direct(): Backlog {
    const { inChains, total } = this.#owner.state.mailboxes;
    return { count: total.count - inChains.count, bytes: total.bytes - inChains.bytes };
  }

  get #totalBytes(): number {
    return weigh(this.#owner.state.mailboxes.total) + weigh(this.#core.features.ownership.getOutgoing());
  }

  /** In bytes. A limit below the default only affects clients. */
  get #budget(): number {
    return Math.max(this.#core.limits.current.messageBytes, DEFAULT_GROUP_LIMITS.messageBytes);
  }
}

function refuse(problem: string, limit: string): never {
  const remedy = `retry later, see \`decoraft messages\`, or raise the limit \`${limit}\``;
  throw new DecoraftError('Overloaded', `send: ${problem}; ${remedy}`);
}
