/**
 * Keeps the messages of a user within its limit across the parts of a split group.
 *
 * A part cannot refuse an arriving message without blocking the whole lane. So it reports a user that is
 * at its limit to its neighbours, which pass that on, and their ledgers refuse the user's new messages. Until
 * then, few are in flight, because a queued message counts in the ledger of the part that queues it.
 *
 * A report stops new messages in all directions, as the limit does in an unsplit group. Otherwise a user
 * could send them through a nearby entity: a message that only passes itself on is never stopped.
 *
 * A part also reports the debts that arriving messages have caused, so that all parts refuse the user's commands
 * before its messages have to wait: see `quotas/debts.ts`.
 *
 * For a user at its limit, a part also reports which ranges may continue: see `GroupLedger.getMinRangeHops`.
 *
 * Reports take the lane `state`, where no message delays them. None returns to its sender,
 * so in a tree none can keep itself alive.
 */
import { getUser, Ledger, type LoggedPrincipal } from '../../toolkit/base/index.js';
import type { Replica } from '../../toolkit/state-machine/index.js';
import { DEBT_HOLDINGS, type DebtHolding } from '../../toolkit/state-machine/quotas/debts.js';
import { type Message, weighCall } from '../../toolkit/state-machine/entry/delivery.js';
import type { ReplicaFeature, UserBacklogs } from '../../toolkit/state-machine/seams/seams.js';
import { createSection } from '../../toolkit/state-machine/sections/sections.js';
import type { BacklogItem } from './items.js';
import type { SplitGroup } from './split-group.js';

/** `BacklogItem.exhausted` by subject, without zeros. */
type Reports = Map<string, number>;

/** The subject of a report on messages is the ID of their user, which has no control characters. */
const toDebtSubject = (user: string, holding: DebtHolding): string => `${user}\n${holding}`;
const toRangeSubject = (user: string): string => `${user}\nranges`;
const parseSubject = (subject: string) =>
  subject.split('\n') as [user: string, holding?: DebtHolding | 'ranges'];

interface Neighbour {
  readonly received: Reports;
  readonly sent: Reports;
  /** The unconfirmed messages of users, each with the number of its last part. */
  readonly queued: { readonly number: number; readonly user: string; readonly weight: number }[];
}

interface WatchedUser {
  readonly principal: LoggedPrincipal;
  exhausted: number;
}

interface BacklogState {
  /** The users that an arriving message has taken to their limit here, with the result of the last review. */
  readonly watched: Map<string, WatchedUser>;
  readonly neighbours: Map<string, Neighbour>;
  /** The sums of all `Neighbour.queued`. */
  readonly outgoing: Ledger;
  /** The earliest log time of the next review, and the stamp at the last one. */
  dueMs: number;
  stamp: string;
}

/** The Maps are arrays here, because their order is that of the reports. */
interface SavedBacklogs extends Pick<BacklogState, 'dueMs' | 'stamp'> {
  readonly watched: readonly WatchedUser[];
  readonly neighbours: readonly {
    readonly group: string;
    readonly queued: Neighbour['queued'];
    readonly received: readonly [subject: string, exhausted: number][];
    readonly sent: readonly [subject: string, exhausted: number][];
  }[];
}

export class Backlogs implements ReplicaFeature, UserBacklogs {
  readonly section = createSection<SavedBacklogs>({
    name: 'split.backlogs',
    save: () => {
      const { neighbours, stamp, watched } = this.#state;
      return watched.size + neighbours.size > 0 || stamp !== '' ? toSaved(this.#state) : undefined;
    },
    restore: (saved) => void (this.#state = saved ? fromSaved(saved) : createState()),
    // A restore keeps the queues, so each neighbour still receives every report.
    convertForRestore: (saved) => ({ ...saved, dueMs: 0 }),
  });
  readonly #replica: Replica;
  readonly #split: SplitGroup;
  #state = createState();

  constructor(replica: Replica, split: SplitGroup) {
    this.#replica = replica;
    this.#split = split;
  }

  get outgoing(): Ledger {
    return this.#state.outgoing;
  }

  /** Dead letters may stay for days, and must not keep an idle group appending entries. */
  get nextDueMs(): number {
    const { dueMs, stamp, watched } = this.#state;
    return watched.size > 0 && stamp !== this.#stamp ? dueMs : Infinity;
  }

  runDue(): void {
    this.review();
  }

  /** @param except A neighbour whose report does not count. */
  getRemote(subject: string, except?: string): number {
    let highest = 0;
    for (const [group, { received }] of this.#state.neighbours)
      if (group !== except) highest = Math.max(highest, received.get(subject) ?? 0);
    return highest;
  }

  getRemoteDebt(user: string, holding: DebtHolding): number {
    return this.#state.neighbours.size > 0 ? this.getRemote(toDebtSubject(user, holding)) : 0;
  }

  getRemoteRangeHops(user: string): number {
    return this.getRemote(toRangeSubject(user));
  }

  /** Must be called right after a message was added to the lane `messages`. */
  noteQueued(group: string, message: Message): void {
    const user = getUser(message.principal);
    if (user === undefined) return;
    const weight = weighCall(message);
    this.#getNeighbour(group).queued.push({ number: this.#split.state.lastNumber, user, weight });
    this.outgoing.add(user, weight);
  }

  /** Relieves the users of the messages that a neighbour has taken. */
  confirm(group: string, through: number): void {
    const queued = this.#state.neighbours.get(group)?.queued ?? [];
    const count = queued.findIndex(({ number }) => number > through);
    for (const { user, weight } of queued.splice(0, count < 0 ? Infinity : count))
      this.outgoing.add(user, -weight);
  }

  /** Must be called when a message from a neighbour counts in the ledger. */
  noteArrived({ principal }: Message): void {
    if (!principal?.quotas) return;
    const exhausted = this.#state.watched.get(principal.id)?.exhausted ?? 0;
    if (this.#replica.quotas.getExhausted(principal) <= exhausted && !this.#hasDebt(principal)) return;
    this.#state.watched.set(principal.id, { principal, exhausted });
    // Only the next entry reports it, because most messages run at the end of this one.
    this.#state.dueMs = 0;
  }

  review(): void {
    const { watched } = this.#state;
    if (watched.size === 0) return;
    for (const [user, own] of watched) {
      own.exhausted = this.#replica.quotas.getExhausted(own.principal);
      if (own.exhausted === 0 && !this.#hasDebt(own.principal)) watched.delete(user);
      for (const group of this.#groups)
        for (const subject of listSubjects(user)) this.#report(group, subject);
    }
    this.#state.dueMs = this.#replica.time + this.#replica.semantics.splits.reviewMs;
    this.#state.stamp = this.#stamp;
  }

  receive({ exhausted, user }: BacklogItem, from: string): void {
    setReport(this.#getNeighbour(from).received, user, exhausted);
    for (const group of this.#groups) this.#report(group, user);
  }

  /** Sends the reports that a neighbour has missed. */
  update(group: string): void {
    if (!this.#groups.includes(group)) return;
    const { neighbours, watched } = this.#state;
    const reported = [...neighbours.values()].flatMap(({ received, sent }) => [
      ...received.keys(),
      ...sent.keys(),
    ]);
    const own = [...watched.keys()].flatMap(listSubjects);
    for (const subject of new Set([...own, ...reported])) this.#report(group, subject);
  }

  #report(group: string, subject: string): void {
    const exhausted = Math.max(this.#getOwn(subject), this.getRemote(subject, group));
    const sent = this.#state.neighbours.get(group)?.sent.get(subject) ?? 0;
    // A neighbour that is down must not fill the memory of this group.
    if (exhausted === sent || !this.#split.hasRoom(group, 'state')) return;
    setReport(this.#getNeighbour(group).sent, subject, exhausted);
    this.#split.send(group, { kind: 'backlog', user: subject, exhausted });
  }

  #getOwn(subject: string): number {
    const [user, holding] = parseSubject(subject);
    const own = this.#state.watched.get(user);
    if (!own) return 0;
    if (holding === 'ranges') return this.#replica.quotas.getMinRangeHops(own.principal);
    return holding ? this.#replica.quotas.getOverdrawn(own.principal, holding) : own.exhausted;
  }

  #hasDebt(user: LoggedPrincipal): boolean {
    return DEBT_HOLDINGS.some((holding) => this.#replica.quotas.getOverdrawn(user, holding) > 0);
  }

  /** The neighbours, without a child that is being copied to: a copy that starts again empties its queue. */
  get #groups(): readonly string[] {
    const children = this.#split.children.map(({ group }) => group);
    return this.#split.isChild ? [this.#split.state.parent, ...children] : children;
  }

  /** Changes whenever a message, a timer or data of a user is added or removed, or the room of all users changes. */
  get #stamp(): string {
    const { entities, limits, messages, quotas, timers } = this.#replica;
    const added = messages.state.lastId + this.#split.state.lastNumber;
    const timerCount = timers.count + entities.timerCount + messages.state.mailboxes.byUser.timer.total;
    const totals = [
      quotas.getTotal('messages'),
      quotas.getTotal('storedBytes'),
      quotas.getTotal('machineBytes'),
    ];
    return [added, timerCount, limits.current.messageBytes, ...totals].join('/');
  }

  #getNeighbour(group: string): Neighbour {
    const neighbour = this.#state.neighbours.get(group) ?? {
      received: new Map(),
      sent: new Map(),
      queued: [],
    };
    this.#state.neighbours.set(group, neighbour);
    return neighbour;
  }
}

function listSubjects(user: string): string[] {
  return [user, toRangeSubject(user), ...DEBT_HOLDINGS.map((holding) => toDebtSubject(user, holding))];
}

function setReport(reports: Reports, subject: string, exhausted: number): void {
  if (exhausted > 0) reports.set(subject, exhausted);
  else reports.delete(subject);
}

function createState(): BacklogState {
  return { watched: new Map(), neighbours: new Map(), outgoing: new Ledger(), dueMs: 0, stamp: '' };
}

function toSaved({ dueMs, neighbours, stamp, watched }: BacklogState): SavedBacklogs {
  return {
    dueMs,
    stamp,
    watched: [...watched.values()],
    neighbours: Array.from(neighbours, ([group, { queued, received, sent }]) => ({
      group,
      queued,
      received: [...received],
      sent: [...sent],
    })),
  };
}

function fromSaved({ dueMs, neighbours, stamp, watched }: SavedBacklogs): BacklogState {
  const state = { ...createState(), dueMs, stamp };
  for (const user of watched) state.watched.set(user.principal.id, user);
  for (const { group, queued, received, sent } of neighbours) {
    state.neighbours.set(group, { queued, received: new Map(received), sent: new Map(sent) });
    for (const { user, weight } of queued) state.outgoing.add(user, weight);
  }
  return state;
}
