import { concatBytes, DecoraftError, NO_BYTES } from '../../toolkit/base/index.js';
import {
  canonicalDecode,
  type DeliveredProposal,
  type DeliverProposal,
  type ItemPart,
  type Receipt,
  type SplitProposal,
} from '../../toolkit/protocol/index.js';
import type { Replica } from '../../toolkit/state-machine/index.js';
import { Backlogs } from './backlogs.js';
import type { Item } from './items.js';
import { MessageRouter } from './messages.js';
import { RootState } from './root.js';
import { Splitter } from './split.js';
import type { SplitGroup } from './split-group.js';
import type { NeighbourLink } from './split-state.js';
import { JointSwitch } from './joint-switch.js';

/** Applies the entries through which a group exchanges items with its parent and its children. */
export class SplitExchange {
  readonly backlogs: Backlogs;
  readonly jointSwitch: JointSwitch;
  readonly messages: MessageRouter;
  readonly root: RootState;
  readonly splitter: Splitter;
  readonly #replica: Replica;
  readonly #split: SplitGroup;

  constructor(replica: Replica, split: SplitGroup) {
    this.#replica = replica;
    this.#split = split;
    this.backlogs = new Backlogs(replica, split);
    this.messages = new MessageRouter(replica, split, this.backlogs);
    this.root = new RootState(replica, split);
    this.jointSwitch = new JointSwitch(replica, split, this.root);
    this.splitter = new Splitter(replica, split, this.messages, this.root);
  }

  /** @returns The encoded result: a {@link Receipt} for a delivery. */
  apply(proposal: SplitProposal, timeMs: number): Uint8Array {
    if (proposal.kind === 'split.deliver') return this.#replica.codec.encode(this.#receive(proposal));
    if (proposal.kind === 'split.start') this.splitter.start(proposal.group, proposal.from);
    else this.#confirm(proposal, timeMs);
    return NO_BYTES;
  }

  /** Every delivery starts with the first unconfirmed part, so it repeats parts, but never skips one. */
  #receive({ group, lane, parts }: DeliverProposal): Receipt {
    if (group !== this.#split.state.parent && !this.#split.children.some((child) => child.group === group))
      throw new DecoraftError('InvalidArgument', `${group} is neither the parent nor a child of this group`);
    const link = this.#split.getLink(group, lane);
    // The earlier messages for the same entities come with the hand-over.
    let waitsFor = this.#split.isReady || lane === 'state' ? undefined : 'the end of its split';
    for (const part of waitsFor === undefined ? parts : []) {
      if (part.number <= link.received) continue;
      // The bytes of a part are a view of its entry, which the state must not retain.
      const joined = join(link, { ...part, bytes: new Uint8Array(part.bytes) });
      if (part.isLast && joined.length > 0)
        waitsFor = this.#take(canonicalDecode(concatBytes(joined.map(({ bytes }) => bytes))) as Item, group);
      if (waitsFor !== undefined) break;
      link.incomplete = part.isLast ? [] : joined;
      link.received = part.number;
    }
    return {
      through: link.received,
      tables: this.#split.isReady ? '' : this.splitter.hashClasses(),
      waitsFor,
    };
  }

  /** @returns The condition that the item waits for, if it was not taken. */
  #take(item: Item, from: string): string | undefined {
    switch (item.kind) {
      case 'message':
        return this.messages.receive(item, from);
      case 'backlog':
        this.backlogs.receive(item, from);
        return undefined;
      case 'ready':
        this.jointSwitch.receive(item, from);
        return undefined;
      case 'settings':
        this.root.receiveFromParent(item);
        this.jointSwitch.review();
        return undefined;
      case 'pauses':
      case 'session-opened':
      case 'session-ended':
      case 'sessions':
        this.root.receiveFromParent(item);
        return undefined;
      case 'event':
      case 'event-lost':
        return this.root.receiveFromChild(item);
      default:
        return this.splitter.receive(item);
    }
  }

  #confirm({ group, lane, tables, through }: DeliveredProposal, timeMs: number): void {
    const link = this.#split.findLink(group, lane);
    if (!link) return;
    link.confirmed = Math.max(link.confirmed, through);
    const count = link.outgoing.findIndex(({ number }) => number > through);
    for (const { bytes } of link.outgoing.splice(0, count < 0 ? Infinity : count))
      link.outgoingBytes -= bytes.length;
    if (link.isOutdated && this.#split.hasRoom(group, lane)) this.root.update(group);
    const { copy } = this.#split.state;
    if (copy?.child.group === group) this.splitter.step(copy, tables === this.splitter.hashClasses(), timeMs);
    if (lane === 'messages') this.backlogs.confirm(group, through);
    // The neighbour may have just received its slots, or its queue may have been full.
    if (lane === 'state') this.backlogs.update(group);
  }
}

/** Returns the parts of an item up to `part`; none if its sender has abandoned it in between. */
export function join({ incomplete }: Pick<NeighbourLink, 'incomplete'>, part: ItemPart): ItemPart[] {
  if (part.offset === 0) return [part];
  const last = incomplete.at(-1);
  return last && last.offset + last.bytes.length === part.offset ? [...incomplete, part] : [];
}
