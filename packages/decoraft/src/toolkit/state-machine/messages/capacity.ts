/**
 * Decides whether a command may send another message, and whether a waiting one can run again.
 *
 * A client can repeat a refused command, so clients stop first: at the limits `messages` and `messageBytes`. The
 * command of a message or timer has no client to repeat it, and must wait if it is refused. If all such commands
 * waited for room, none would free any. So they may fill a multiple of the limit, in stages: the senders that are
 * most likely a bug stop first, and leave room for the others.
 */
import { getUser, unreachable } from '../../base/index.js';
import { DEFAULT_GROUP_LIMITS } from '../../protocol/index.js';
import type { ReplicaContext } from '../registry/replica-context.js';
import type { Need, Shortage } from '../entry/shortage.js';
import type { Address, Backlog, Message } from '../entry/delivery.js';
import { tally, weigh } from './message.js';
import type { MessageState } from './message-state.js';
import type { GroupLedger } from './group-ledger.js';
import type { Features } from '../seams/seams.js';
import type { Timers } from '../timers/timers.js';
import type { Semantics } from '../semantics/versions.js';

/**
 * The most characters that a dead letter keeps of its error. Each dead letter counts with this full length: the
 * real text may depend on the version of Node.js, and all replicas must count alike.
 */
export const MAX_ERROR_LENGTH = 500;

export class Capacity {
  readonly #core: ReplicaContext;
  /** A restore replaces the state, so this class reads it through its owner. */
  readonly #owner: { readonly state: MessageState };

  constructor(core: ReplicaContext, owner: { readonly state: MessageState }) {
    this.#core = core;
    this.#owner = owner;
  }

  get #rules(): Semantics['messages'] {
    return this.#core.semantics.messages;
  }

  /**
   * Returns the part of the room for dead letters that is used, as it counts for this letter: 1 is full. Letters of
   * users do not count, because their ledgers limit them, and they must not stop the letters of other callers.
   */
  getDeadLetterFraction({ principal }: Message): number {
    const { failed, failedOfUsers, mailboxes } = this.#owner.state;
    // Messages from another part of a split group still arrive until that part learns of the full quota.
    const isAboveQuota =
      principal?.quotas && mailboxes.byUser.message.get(principal.id) > principal.quotas.messages;
    return (weighDead(failed) - (isAboveQuota ? 0 : weighDead(failedOfUsers))) / this.budgetBytes;
  }

  /**
   * Checks the messages of a client's command.
   *
   * @param added All messages of that command so far.
   */
  checkClient(receiver: Address, added: Backlog, sender: string): Shortage | undefined {
    const excess = this.#findClientExcess(receiver, added, sender);
    return excess && toShortage(excess, receiver, added);
  }

  #findClientExcess(receiver: Address, added: Backlog, sender: string): Excess | undefined {
    const { features, limits, semantics } = this.#core;
    const { messageBytes: maxBytes, messages: maxCount } = limits.current;
    const { mailboxes } = this.#owner.state;

    if (added.count > maxCount) return tooLarge(`it sends more than ${maxCount} messages`, 'messages');
    if (weigh(added) > maxBytes) return tooLarge(`it sends more than ${maxBytes} bytes`, 'messageBytes');

    const user = getUser(this.#core.principal);
    const held = user === undefined ? 0 : mailboxes.countedByUser.get(user);
    const isModest =
      user !== undefined && held + added.count <= Math.ceil(this.#rules.modestFraction * maxCount);

    const paused = mailboxes.sumCounted(features.pausedMachines);
    if (features.pausedMachines.has(receiver.machine) && !isModest) {
      const problem = `${paused.count} messages already wait for \`decoraft machine resume\``;
      if (paused.count >= this.#rules.pausedFraction * maxCount) return noRoom(problem, 'messages');
      if (weigh(paused) >= this.#rules.pausedFraction * maxBytes) return noRoom(problem, 'messageBytes');
    }

    // In a split group, the queue to each neighbour has its own limit on the number of messages.
    const neighbour = features.ownership.findRoute(receiver);
    const queued =
      neighbour === undefined ? this.#countedForClients : features.ownership.getOutgoing(neighbour);
    if (queued.count + added.count > maxCount) {
      const target = neighbour ? `the group ${neighbour}` : 'this group';
      return noRoom(`more than ${maxCount} messages would wait for ${target}`, 'messages');
    }

    if (user !== undefined && neighbour === undefined) {
      const shared = { limit: maxCount, used: queued.count };
      const excess = semantics.quotas.findExcess({
        user,
        name: 'messages',
        held,
        added: added.count,
        shared,
      });
      if (excess) return excess;
    }

    const totalBytes = this.#totalBytes + weigh(added);
    const countedBytes = totalBytes - weigh(mailboxes.exempt) - weigh(paused);
    if (countedBytes > maxBytes || totalBytes > this.#rules.stopsAt.client * this.budgetBytes)
      return noRoom(`the pending messages would take ${totalBytes} bytes`, 'messageBytes');

    // One receiver that cannot run must not fill the limits for all other receivers.
    if (mailboxes.waiting.size === 0 || isModest) return undefined;
    const mailbox = mailboxes.findWaiting(receiver, sender);
    if (!mailbox) return undefined;
    const problem = `${mailbox.count} messages already wait for this receiver`;
    if (mailbox.count > this.#rules.waitingFraction * maxCount) return noRoom(problem, 'messages');
    if (weigh(mailbox) > this.#rules.waitingFraction * maxBytes) return noRoom(problem, 'messageBytes');
    return undefined;
  }

  /**
   * Checks the messages that the command of a message or timer sends.
   *
   * @param running The message or timer whose command is running, or waits.
   * @param added All messages of that command so far.
   */
  checkAccepted(running: Message, receiver: Address, added: Backlog): Shortage | undefined {
    const excess = this.#findAcceptedExcess(running, receiver, added);
    return excess && toShortage(excess, receiver, added);
  }

  #findAcceptedExcess(running: Message, receiver: Address, added: Backlog): Excess | undefined {
    // The message of a range has passed no check of its own, so it has no place to pass on.
    const isRelay = running.timer === undefined && !running.range && added.count === 1;
    // The new message takes the place of the running one. If it is not larger, it needs no room.
    if (isRelay && added.bytes <= running.args.length) return undefined;

    const { largeFraction, stopsAt } = this.#rules;
    const budgetBytes = this.budgetBytes;
    const maxBytes = (isRelay ? stopsAt.relay : stopsAt.accepted) * budgetBytes;
    if (weigh(added) > maxBytes) return tooLarge(`it sends more than ${maxBytes} bytes`, 'messageBytes');
    if (this.#totalBytes + weigh(added) <= stopsAt.largeChain * budgetBytes) return undefined;

    // The running letter frees its own room when it succeeds. If it counted, it could wait for itself.
    const { mailboxes } = this.#owner.state;
    const own = { count: 0, bytes: 0 };
    if (mailboxes.isStored(running)) tally(own, running, 1);
    const totalBytes = this.#totalBytes - weigh(own) + weigh(added);
    if (totalBytes > maxBytes)
      return noRoom(`the pending messages would take ${totalBytes} bytes`, 'messageBytes');
    if (isRelay) return undefined;

    const isLarge = (backlog: Backlog | undefined): boolean =>
      backlog !== undefined && weigh(backlog) - weigh(own) > largeFraction * budgetBytes;
    if (totalBytes > stopsAt.largeChain * budgetBytes && isLarge(mailboxes.findChain(running.chain)))
      return noRoom('one message keeps multiplying', 'messageBytes');
    if (totalBytes > stopsAt.largeMailbox * budgetBytes && isLarge(mailboxes.findMessages(receiver)))
      return noRoom('the messages for this receiver fill the group', 'messageBytes');
    return undefined;
  }

  /** Whether this group has no room for messages from another part of a split group, which then sends them later. */
  isFullFor(neighbour: string): boolean {
    const { features, limits } = this.#core;
    // The messages that wait for that same neighbour do not count. Otherwise two full groups could each wait for
    // the other to take its messages.
    const bytes = this.#totalBytes - weigh(features.ownership.getOutgoing(neighbour));
    if (bytes >= this.#rules.stopsAt.accepted * this.budgetBytes) return true;

    // At the limits for clients, the neighbour only pauses while this group is sure to make room by itself. A
    // waiting mailbox may keep its letters for a long time.
    if (this.#owner.state.mailboxes.waiting.size > 0) return false;
    const { messageBytes: maxBytes, messages: maxCount } = limits.current;
    const pending = this.#countedForClients;
    return pending.count >= maxCount || weigh(pending) >= maxBytes;
  }

  /**
   * The letters in this group's mailboxes, without those in `Mailboxes.exempt` and those for paused machines.
   */
  get #countedForClients(): Backlog {
    const { exempt, total } = this.#owner.state.mailboxes;
    const paused = this.#owner.state.mailboxes.sumCounted(this.#core.features.pausedMachines);
    return {
      count: total.count - exempt.count - paused.count,
      bytes: total.bytes - exempt.bytes - paused.bytes,
    };
  }

  /** The size of the letters in this group's mailboxes, and of the messages on their way to other groups. */
  get #totalBytes(): number {
    return weigh(this.#owner.state.mailboxes.total) + weigh(this.#core.features.ownership.getOutgoing());
  }

  /**
   * The unit of `stopsAt`: the limit `messageBytes`, but at least its default. So an operator who lowers
   * the limit slows down clients, and does not stop the messages that the group has accepted.
   */
  get budgetBytes(): number {
    return Math.max(this.#core.limits.current.messageBytes, DEFAULT_GROUP_LIMITS.messageBytes);
  }
}

const weighDead = (letters: Backlog): number => weigh(letters) + letters.count * MAX_ERROR_LENGTH;

type Limit = 'messageBytes' | 'messages';
type Excess = Omit<Shortage, 'need'>;

function noRoom(problem: string, limit: Limit): Excess {
  const remedy = `retry later, see \`decoraft work messages\`, or raise the limit \`${limit}\``;
  return { isTooLarge: false, message: `send: ${problem}; ${remedy}` };
}

function tooLarge(problem: string, limit: Limit): Excess {
  return { isTooLarge: true, message: `${problem}; or raise the limit \`${limit}\`` };
}

function toShortage(excess: Excess, { key, machine }: Address, { bytes, count }: Backlog): Shortage {
  return { ...excess, need: { kind: 'messages', machine, key, count, bytes } };
}

/** The parts of a replica that have limited room. */
export interface Resources extends ReplicaContext {
  readonly features: Pick<Features, 'heldTimers' | 'ownership' | 'pausedMachines' | 'sinks'>;
  readonly messages: {
    readonly capacity: Capacity;
    readonly ranges: { findObstacle(range: Message): string | undefined };
  };
  readonly quotas: GroupLedger;
  readonly timers: Timers;
}

/**
 * Repeats the check that has stopped a message or timer. Each case must agree with that check: a stricter case would
 * leave the letter waiting, and a weaker one would run it again and again.
 */
export function isMet(core: Resources, need: Need, message: Message): boolean {
  const { capacity, ranges } = core.messages;
  const { key, machine } = message;
  const findEntityTimers = () =>
    key === undefined ? undefined : core.machines.getInstances(machine).keys?.getTimers(key);
  switch (need.kind) {
    case 'messages':
      return !capacity.checkAccepted(message, need, need);
    case 'timers':
      return !(findEntityTimers() ?? core.timers).findShortage(need.uncommitted, 'message', need.reservedFor);
    case 'quota':
      return core.quotas.hasRoom(
        need,
        message,
        need.holding === 'entityTimers' ? findEntityTimers() : undefined,
      );
    case 'events':
      return !core.features.sinks.some((sink) => sink.isFull(need.queue));
    case 'dead-letter':
      return capacity.getDeadLetterFraction(message) < need.maxFraction;
    case 'step':
      return ranges.findObstacle(message) === undefined;
    case 'full-limit':
      return need.dueMs <= core.time;
    case 'release':
      // Only an attempt shows what other code does, so an upgrade calls `Messages.wakeAll`.
      return false;
    default:
      return unreachable(need);
  }
}
