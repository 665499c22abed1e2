/**
 * # The ledger of a group
 *
 * The leader logs the quotas of a user with its principal, which timers, messages and sessions inherit. So all
 * replicas decide alike, whatever their options.
 *
 * **Holdings** are counted where they are stored, like an index, so the counts follow them through snapshots,
 * splits and restores. This file adds them up, and applies the rule of `base/ledger.ts`. Accepted work may exceed
 * a quota: see `debts.ts`.
 *
 * **Time** differs between replicas, so they count runs. After `runsPerTurn` of them, the deferred work of a
 * user waits for a turn: an entry that `host/duties/user-limits.ts` appends when the user's time is paid for.
 */
import {
  assertInvariant,
  ByteReader,
  ByteWriter,
  type Claim,
  type Excess,
  getAccountHolder,
  getMachineQuota,
  getUser,
  Ledger,
  LIMITS,
  type LoggedPrincipal,
  type LoggedQuotas,
  type SharedRoom,
  type UserRoom,
} from '../../base/index.js';
import { readMany, readPrincipal, writePrincipal } from '../../protocol/index.js';
import type { Claimant } from '../quotas/obstacles.js';
import {
  DEBT_HOLDINGS,
  type DebtHolding,
  getShortOverdraft,
  isLight,
  isSize,
  type Sending,
} from '../quotas/debts.js';
import { SUSPENDED } from '../entry/entry-result.js';
import type { Capacity } from './capacity.js';
import { isHook, type Message, weighCall } from '../entry/delivery.js';
import { getKind } from './message.js';
import type { MessageState } from './message-state.js';
import { QuotaWarnings, type Standing } from '../quotas/quota-warnings.js';
import type { ReplicaContext } from '../registry/replica-context.js';
import type { Sessions } from '../sessions/sessions.js';
import type { Holding, Need, QuotaNeed, Shortage } from '../entry/shortage.js';
import type { Section, SectionData } from '../sections/sections.js';
import type { Timers, TimerStore } from '../timers/timers.js';
import type { Features } from '../seams/seams.js';
import type { Semantics } from '../semantics/versions.js';

/** A list for operators looks at this many users of each store. */
const MAX_SCANNED_USERS = 10_000;

const WITHOUT_QUOTAS: Standing = { held: 0, ceiling: Infinity };

const DECLARE_ADDITIONS = 'if this message deletes data, let its receiver list its commandsThatAddData';

/**
 * The kinds of work that a user causes for later. `calls` are its timers and messages. `releases` are the runs of
 * `sessionEnded()`: they count separately, because a user with endless timers would otherwise keep its locks.
 */
type DeferredWork = 'calls' | 'releases';

/** The deferred work of a user since its last turn. */
export interface UserRuns extends Record<DeferredWork, number> {
  readonly principal: LoggedPrincipal;
}

interface LetterClaim extends Claim {
  /** Whether a message or timer adds no more than its own end frees. */
  readonly isReplacement: boolean;
}

interface Core extends ReplicaContext {
  readonly features: Pick<Features, 'holders' | 'heldTimers' | 'ownership' | 'pausedMachines'>;
  readonly sessions: Sessions;
  readonly timers: Timers;
  readonly messages: {
    readonly capacity: Capacity;
    readonly state: MessageState;
    readonly running: Message | undefined;
    readonly isOverdue: boolean;
  };
}

export class GroupLedger {
  readonly section: Section = {
    name: 'quotas',
    save: () => this.#save(),
    decode: (data) => this.#decode(data),
  };
  /** The users whose deferred work has run since their last turn, or waits for the next. By ID. */
  readonly active = new Map<string, UserRuns>();
  /** The part of {@link active} that needs a turn soon, the earliest first. Only a hint for the leader. */
  readonly urgent = new Set<UserRuns>();
  readonly warnings = new QuotaWarnings((user, holding) => this.getUsed(user, holding));
  /** Called when the replica begins to work for another user, or for none. Must not throw. */
  onPayer: ((user: LoggedPrincipal | undefined) => void) | undefined;
  /** Called when a user's message leaves for another part of a split group, which logs it. Must not throw. */
  onForward: ((user: LoggedPrincipal, bytes: number) => void) | undefined;
  readonly #core: Core;
  #payer: LoggedPrincipal | undefined;

  constructor(core: Core) {
    this.#core = core;
  }

  get #rules(): Semantics['quotas'] {
    return this.#core.semantics.quotas;
  }

  /** Whether deferred work of the principal may run now. Otherwise it must wait for the user's turn. */
  mayRun(principal: LoggedPrincipal | undefined, kind: DeferredWork): boolean {
    return !principal?.quotas || (this.active.get(principal.id)?.[kind] ?? 0) < this.#rules.runsPerTurn;
  }

  /** Stops the timers and messages of a user until its turn. */
  hold(user: LoggedPrincipal): void {
    this.#count(user, 'calls', this.#rules.runsPerTurn);
  }

  /** Runs a timer, a message or `sessionEnded()` at the expense of the principal that has caused it. */
  runDeferred<Result>(
    principal: LoggedPrincipal | undefined,
    kind: DeferredWork,
    work: () => Result,
  ): Result {
    const before = this.#payer;
    let isSuspended = false;
    this.bill(principal);
    try {
      return work();
    } catch (thrown) {
      isSuspended = thrown === SUSPENDED;
      throw thrown;
    } finally {
      // A suspended run starts again, and must count once.
      if (principal?.quotas && !isSuspended) this.#count(principal, kind, 1);
      this.bill(before);
    }
  }

  /** Names the principal that pays for the time from now on. Has no influence on the state. */
  bill(principal: LoggedPrincipal | undefined): void {
    const payer = principal?.quotas && principal;
    if (payer !== this.#payer) this.onPayer?.(payer);
    this.#payer = payer;
  }

  /** Returns how much the group keeps for a user. */
  getUsed(user: string, holding: Holding): number {
    const { features, machines, messages, timers } = this.#core;
    const { byUser } = messages.state.mailboxes;
    if (holding === 'messages')
      return byUser.message.get(user) + (features.ownership.backlogs?.outgoing.get(user) ?? 0);
    let used = holding === 'timers' ? timers.byUser.get(user) + byUser.timer.get(user) : 0;
    for (const holder of features.holders) used += holder.getUsed(user, holding);
    if (holding === 'machineBytes' || holding === 'keyBytes') return used;
    for (const keys of machines.keyed) used += keys.getUsage(user)[holding];
    return used;
  }

  /** Returns how much all users together hold of the room that they share. */
  getTotal(holding: Exclude<Holding, 'entities' | 'timers'>): number {
    const { features, machines, messages } = this.#core;
    if (holding === 'messages')
      return (
        messages.state.mailboxes.byUser.message.total + (features.ownership.backlogs?.outgoing.total ?? 0)
      );
    let total = 0;
    for (const holder of features.holders) total += holder.getTotal(holding);
    if (holding === 'storedBytes') for (const keys of machines.keyed) total += keys.userBytes;
    return total;
  }

  /** Returns the users that hold anything, for operators. A store with very many contributes only its first. */
  listUsers(): { readonly users: ReadonlySet<string>; readonly isComplete: boolean } {
    const { features, machines, messages, timers } = this.#core;
    const ledgers = [timers.byUser, ...Object.values(messages.state.mailboxes.byUser)];
    const lists = [
      ...ledgers.map((ledger) => Array.from(ledger.entries(), ([user]) => user)),
      Array.from(features.ownership.backlogs?.outgoing.entries() ?? [], ([user]) => user),
      ...features.holders.map((holder) => [...holder.listUsers()]),
      ...Array.from(machines.keyed, (keys) => keys.listUsers(MAX_SCANNED_USERS)),
    ];
    return {
      users: new Set(lists.flatMap((list) => list.slice(0, MAX_SCANNED_USERS))),
      isComplete: lists.every((list) => list.length < MAX_SCANNED_USERS),
    };
  }

  /** Returns the part of its limit that the principal would fill with `added` more: 1 is full. */
  getFraction(principal: LoggedPrincipal | undefined, holding: Holding, added: number): number {
    const { ceiling, held } = this.getStanding(principal, holding);
    return (held + added) / ceiling;
  }

  /** Returns how much the principal holds, and the most that it may. Also updates its warning. */
  getStanding(principal: LoggedPrincipal | undefined, holding: Holding): Standing {
    if (!principal?.quotas) return WITHOUT_QUOTAS;
    const claim = this.#toClaim(this.#createNeed(principal, holding, 0));
    const standing = { held: claim.held, ceiling: this.#rules.getCeiling(claim), added: 0 };
    this.warnings.noteClaim(principal.id, holding, standing, this.#core.time);
    return standing;
  }

  /**
   * Returns the highest allowance of messages that a user has used up here, by its quota or share; 0 if
   * none. Other groups compare it with their own allowances, so a raised quota takes effect there at once.
   */
  getExhausted(user: LoggedPrincipal): number {
    if (this.getUsed(user.id, 'messages') === 0) return 0;
    let exhausted = 0;
    const { findExcess, stopsAt } = this.#rules;
    for (const overdraft of [stopsAt.client, stopsAt.message, stopsAt.lightMessage, stopsAt.cleanup]) {
      const need = this.#createNeed(user, 'messages', 1, overdraft);
      if (!findExcess(this.#toClaim(need))) break;
      exhausted = toAllowance(need);
    }
    return exhausted;
  }

  /**
   * Checks whether the running command may add this much.
   *
   * @param store For `entityTimers` and `machineTimers`, the owner of the timers.
   */
  findShortage(
    { cause, cleanup, principal }: Claimant,
    holding: QuotaNeed['holding'],
    added: number,
    store?: TimerStore,
  ): Shortage | undefined {
    if (!principal?.quotas || added <= 0 || cleanup === 'begins') return undefined;
    // A refusal would leave the session's locks taken. `findSessionDebt` limits the user's new sessions instead.
    if (isHook(cause)) return undefined;
    const { isOverdue, running } = this.#core.messages;
    if (running?.range && holding === 'messages' && this.#fitsCascade(principal, added)) return undefined;
    const kind = running && isLight(running, { added, holding }, this.#rules) ? 'lightMessage' : cause;
    const overdraft = this.#rules.stopsAt[cleanup || isOverdue ? 'cleanup' : kind];
    return this.#check(this.#createNeed(principal, holding, added, overdraft), store);
  }

  /**
   * Returns the hops that a range of a user needs to take a step. While the user is at its limit of messages, only
   * its deepest ranges continue, which makes room. None does if other messages alone fill that limit.
   */
  getMinRangeHops(user: LoggedPrincipal): number {
    if (this.getExhausted(user) === 0) return 0;
    const { firstRangesByUser, rangesByUser } = this.#core.messages.state.mailboxes;
    if (this.getFraction(user, 'messages', -rangesByUser.get(user.id)) >= 1) return Infinity;
    // A deeper range that is queued after another must not count: the two would wait for each other.
    const ranges = firstRangesByUser.get(user.id) ?? new Ledger();
    return [...ranges.entries()].reduce((most, [hops]) => Math.max(most, Number(hops)), 0);
  }

  /**
   * Whether a command that a range has sent may send this many messages without further checks. If it waited for a
   * full part, two parts could wait for each other. {@link getMinRangeHops} slows the range down instead.
   */
  #fitsCascade(user: LoggedPrincipal, added: number): boolean {
    const { cascadeReserve, messagesAboveQuota, stopsAt } = this.#rules;
    return (
      added <= messagesAboveQuota &&
      this.getFraction(user, 'messages', -cascadeReserve) < stopsAt.lightMessage
    );
  }

  /** Checks whether `sessionEnded()` has taken a user so far above its limits that its new sessions must stop. */
  findSessionDebt({ cause, cleanup, principal }: Claimant): Shortage | undefined {
    if (!principal?.quotas || cause !== 'client' || cleanup) return undefined;
    const check = (holding: Holding) =>
      this.#check(this.#createNeed(principal, holding, 0, this.#rules.stopsAt.cleanup));
    return check('storedBytes') ?? check('machineBytes') ?? check('timers') ?? check('messages');
  }

  /** Checks whether a user is so far above its limits that its command must not send a message. */
  findDebt({ cause, cleanup, principal }: Claimant, sending: Sending): Shortage | undefined {
    const { debts, messagesAboveQuota } = this.#rules;
    if (!principal?.quotas || cause !== 'client' || cleanup) return undefined;
    const hasFewMessages = sending.totalWeight + this.getUsed(principal.id, 'messages') <= messagesAboveQuota;
    const { harmless, ordinary } = debts.stopsAt;
    const mayDelete = hasFewMessages && !sending.addsData && sending.argumentBytes <= debts.shortBytes;
    // The commands of one entry all run before their messages, so the data in those messages must count already.
    const pendingBytes = this.#core.messages.state.mailboxes.argumentBytesByUser.get(principal.id);
    const check = (holding: DebtHolding): Shortage | undefined => {
      const need = this.#createNeed(principal, holding, isSize(holding) ? pendingBytes : 0, ordinary);
      if (sending.addsData === false)
        return this.#checkAllParts(holding, { ...need, overdraft: harmless, room: null });
      if (!mayDelete || holding === 'entities') return this.#checkAllParts(holding, need);
      return (
        this.#checkAllParts(holding, {
          ...need,
          overdraft: getShortOverdraft(sending.argumentBytes, debts),
        }) ?? this.#check({ ...need, overdraft: debts.shortStopsAtShare, limit: null })
      );
    };
    for (const holding of DEBT_HOLDINGS) {
      const shortage = check(holding);
      if (!shortage) continue;
      const hint = sending.addsData === undefined ? `; ${DECLARE_ADDITIONS}` : '';
      // The debt comes from earlier commands, so this one may fit later.
      return { ...shortage, message: shortage.message + hint, isTooLarge: false };
    }
    return undefined;
  }

  /** Returns how much a user holds here if that is above its quota, and otherwise 0. For other parts of the group. */
  getOverdrawn(user: LoggedPrincipal, holding: DebtHolding): number {
    const used = this.getUsed(user.id, holding);
    return used > toAllowance(this.#createNeed(user, holding, 0)) ? used : 0;
  }

  #checkAllParts(holding: DebtHolding, need: QuotaNeed): Shortage | undefined {
    const remote = this.#core.features.ownership.backlogs?.getRemoteDebt(need.user, holding) ?? 0;
    return remote > toAllowance(need)
      ? { ...createRemoteExcess(need.user, holding), need }
      : this.#check(need);
  }

  /** Whether a due timer of this principal may leave its entity on disk, and wait in the heap if it must. */
  takesTimer(principal: LoggedPrincipal | undefined): boolean {
    if (!principal?.quotas || this.#core.messages.state.mailboxes.byUser.timer.get(principal.id) === 0)
      return true;
    return !this.#check(this.#createNeed(principal, 'dueTimers', 1));
  }

  /** Repeats {@link findShortage} for a message or timer that waits. */
  hasRoom(need: QuotaNeed, letter: Message, store: TimerStore | undefined): boolean {
    const { added, holding, overdraft, user } = need;
    const ofEntry = this.#core.principal;
    const current = ofEntry?.id === user ? this.#createNeed(ofEntry, holding, added, overdraft) : need;
    return !this.#findExcess(current, this.#toClaim(current, letter, store));
  }

  /** Returns the IDs of the letters that began to wait when users had less room than `room`. For the leader. */
  listWaitingForRoom(room: UserRoom): readonly number[] {
    const hadLess = (need: Need): boolean =>
      need.kind === 'quota' && (need.room ?? Infinity) < (selectRoom(need.holding, room) ?? Infinity);
    const mailboxes = this.#core.messages.state.mailboxes.waiting.toArray();
    return mailboxes.filter(({ need }) => hadLess(need)).map(({ first }) => first.id);
  }

  #check(need: QuotaNeed, store?: TimerStore): Shortage | undefined {
    const { running } = this.#core.messages;
    const claim = this.#toClaim(need, running, store);
    const excess = this.#findExcess(need, claim);
    if (excess?.isTooLarge) {
      // The logged room shrinks while the leader is nearly full, so it cannot show that a command will never fit.
      const lasting = this.#findExcess(need, this.#toClaim({ ...need, room: null }, running, store));
      if (lasting?.isTooLarge) return { ...lasting, need };
    }
    this.#updateWarning(need, claim, excess !== undefined);
    return (
      excess && { ...excess, message: excess.message + explainAccount(need.user), isTooLarge: false, need }
    );
  }

  #updateWarning({ added, holding, limit, user }: QuotaNeed, claim: Claim, isRefused: boolean): void {
    const { time } = this.#core;
    if (holding === 'entityTimers' || holding === 'machineTimers' || holding === 'dueTimers') {
      if (isRefused) this.warnings.noteRefusal(user, holding, time);
      return;
    }
    // The checks of debts leave out the quota or the share, so their success does not show that the user has room.
    if (!isRefused && (added === 0 || limit === null)) return;
    const ceiling = this.#rules.getCeiling(claim.overdraft === 1 ? claim : { ...claim, overdraft: 1 });
    this.warnings.noteClaim(user, holding, { held: claim.held, ceiling, added }, time);
  }

  #findExcess(need: QuotaNeed, claim: LetterClaim): Excess | undefined {
    const { ownership } = this.#core.features;
    const { findExcess } = this.#rules;
    if (need.holding !== 'messages') return findExcess(claim);
    // Light messages, and those of another group, can take a user above this limit. Only running them makes room.
    if (claim.isReplacement) return undefined;
    const remote = ownership.backlogs?.getRemote(need.user) ?? 0;
    const isFullElsewhere = remote > 0 && remote >= toAllowance(need);
    return findExcess(claim) ?? (isFullElsewhere ? createRemoteExcess(need.user, 'messages') : undefined);
  }

  /** Prefers the quotas in the current entry, if it is the user's: deferred work has inherited older ones. */
  #createNeed(
    principal: LoggedPrincipal,
    holding: QuotaNeed['holding'],
    added: number,
    overdraft = 1,
  ): QuotaNeed {
    const ofEntry = this.#core.principal;
    const { id: user, quotas } = ofEntry?.id === principal.id ? ofEntry : principal;
    const limit = quotas ? selectQuota(holding, quotas) : null;
    const room = selectRoom(holding, quotas) ?? null;
    return { kind: 'quota', user, holding, added, limit, room, overdraft };
  }

  /** @param letter The message or timer that makes the claim. */
  #toClaim(need: QuotaNeed, letter?: Message, store?: TimerStore): LetterClaim {
    const { added, holding: name, overdraft, user } = need;
    const { held, limit, used } = this.#readRoom(need, store);
    // A letter frees its own room when it succeeds. If it counted, it could wait for itself.
    const isOwn = letter && getUser(letter.principal) === user && name === `${getKind(letter)}s`;
    const freed = isOwn && this.#core.messages.state.mailboxes.isStored(letter) ? weighCall(letter) : 0;
    // A share shrinks when other users arrive. That must stop neither a cleanup nor a message that only
    // replaces itself. If the message has a reply, that takes its place. The message of a range has claimed none.
    const isReplacement = freed > 0 && added <= freed && !letter?.reply && !letter?.range;
    const needsShare = overdraft < this.#rules.stopsAt.cleanup && !isReplacement;
    const shared = needsShare ? { limit, used: used - freed } : undefined;
    const quota = need.limit ?? Infinity;
    return { user, name, added, held: held - freed, quota, overdraft, shared, isReplacement };
  }

  /** Returns the room that all users share, and the part of it that one of them holds. */
  #readRoom(need: QuotaNeed, store?: TimerStore): SharedRoom & { readonly held: number } {
    const { holding, room, user } = need;
    const { messages, timers } = this.#core;
    const { callBytes } = this.#rules;
    const roomBytes = room ?? Infinity;
    const maxCalls = Math.ceil(Math.min(this.#getMessageBytes(need), 2 * roomBytes) / callBytes);
    const due = messages.state.mailboxes.byUser.timer;
    switch (holding) {
      case 'entities':
      case 'timers':
        return { held: this.getUsed(user, holding), used: 0, limit: Infinity };
      case 'entityTimers':
        assertInvariant(store !== undefined, 'a claim of entityTimers names its entity');
        return store.getRoom(user);
      case 'machineTimers': {
        // Due timers count too: they leave their machine, but not the heap.
        const { held, limit, used } = timers.getRoom(user);
        const ofOthers = used - timers.byUser.total;
        const maxTimers = Math.min(limit, ofOthers + Math.ceil(roomBytes / callBytes));
        return { held: held + due.get(user), used: used + due.total, limit: maxTimers };
      }
      case 'dueTimers':
        return { held: due.get(user), used: due.total, limit: maxCalls / 4 };
      default: {
        const limit = holding === 'messages' ? maxCalls : roomBytes;
        return { held: this.getUsed(user, holding), used: this.getTotal(holding), limit };
      }
    }
  }

  /** A lowered limit slows down clients. Accepted work of a user with few messages, such as a run, must still finish. */
  #getMessageBytes({ added, holding, overdraft, user }: QuotaNeed): number {
    const { limits, messages } = this.#core;
    const { messagesAboveQuota, stopsAt } = this.#rules;
    const mustFinish =
      holding === 'messages' &&
      overdraft > stopsAt.client &&
      this.getUsed(user, holding) + added <= messagesAboveQuota;
    return mustFinish ? messages.capacity.budgetBytes : limits.current.messageBytes;
  }

  #count(principal: LoggedPrincipal, kind: DeferredWork, runs: number): void {
    const { runsPerTurn } = this.#rules;
    const user = this.active.get(principal.id) ?? { principal, calls: 0, releases: 0 };
    user[kind] = Math.min(user[kind] + runs, runsPerTurn);
    this.active.set(principal.id, user);
    // Early, so that a user within its quota seldom waits.
    if (2 * user[kind] >= runsPerTurn || this.#core.messages.state.mailboxes.held.has(principal.id))
      this.urgent.add(user);
  }

  /** Applies the turn of a user: its deferred work may run again. */
  beginTurn(id: string): void {
    const { messages, sessions } = this.#core;
    const user = this.active.get(id);
    if (!user) return;
    this.active.delete(id);
    this.urgent.delete(user);
    sessions.resume(id);
    if (messages.state.mailboxes.resume(id, this.#rules.runsPerTurn)) this.#count(user.principal, 'calls', 0);
  }

  beginAllTurns(): void {
    // A copy, because a user whose work still waits is added again.
    for (const id of Array.from(this.active.keys())) this.beginTurn(id);
  }

  #save(): SectionData | undefined {
    if (this.active.size === 0) return undefined;
    const writer = new ByteWriter().u32(this.active.size);
    for (const { calls, principal, releases } of this.active.values())
      writePrincipal(writer, principal).u8(calls).u8(releases);
    return { head: writer.finish() };
  }

  #decode(data: SectionData | undefined): () => void {
    const reader = data && new ByteReader(data.head);
    const active = reader
      ? readMany(reader, () => [readPrincipal(reader), reader.u8(), reader.u8()] as const)
      : [];
    reader?.end();
    return () => {
      this.active.clear();
      this.urgent.clear();
      for (const [principal, calls, releases] of active) {
        this.#count(principal, 'calls', calls);
        this.#count(principal, 'releases', releases);
      }
    };
  }
}

/** Returns advice for a full shared account, which the timer of another entity may have filled. */
function explainAccount(account: string): string {
  const user = getAccountHolder(account);
  if (user === account) return '';
  return (
    `. This account has the quotas of ${JSON.stringify(user)}, and pays for the shared timers and the login of that user. ` +
    'After raising those, run `decoraft work messages --retry --waiting --all`'
  );
}

function selectQuota(holding: QuotaNeed['holding'], quotas: LoggedQuotas): number | null {
  if (holding === 'machineBytes') return getMachineQuota(quotas);
  const row = LIMITS[holding];
  return 'setting' in row ? quotas[row.setting] : null;
}

function selectRoom(holding: QuotaNeed['holding'], room: UserRoom | undefined): number | undefined {
  return holding === 'storedBytes' ? room?.diskBytes : room?.heapBytes;
}

/** Returns the quota with its overdraft. It is finite, so that overdrafts also differ without a quota. */
function toAllowance({ limit, overdraft }: QuotaNeed): number {
  return overdraft * Math.min(limit ?? Infinity, Number.MAX_SAFE_INTEGER);
}

function createRemoteExcess(user: string, holding: Holding): Excess {
  const problem = `${JSON.stringify(user)} is at its limit of ${holding} in another part of the group`;
  const step = holding === 'messages' ? 'retry later, see `decoraft work messages`' : 'release some';
  const remedy = `${step}, or raise quotas.${LIMITS[holding].setting} in startNode`;
  return { isTooLarge: false, message: `${problem}; ${remedy}`, data: { quota: holding } };
}
