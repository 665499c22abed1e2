/**
 * # The quotas of users
 *
 * The leader logs the quotas of a user with its principal, which timers, messages and sessions inherit. So all
 * replicas decide alike, whatever their options.
 *
 * **Holdings** have no ledger. Each store counts its own by user, like an index, so the counts follow them
 * through snapshots, splits and restores.
 *
 * **Time** differs between replicas, so they count runs. After `RUNS_PER_TURN` of them, the deferred work of a
 * user waits for a turn: an entry that `host/duties/user-work.ts` appends when the user's time is paid for.
 *
 * The numbers in this file are part of the log's semantics: a change needs a new `SEMANTICS_VERSION`.
 */
import { ByteReader, ByteWriter, type LoggedPrincipal } from '../../../base/index.js';
import { readMany, readPrincipal, writePrincipal } from '../../../protocol/index.js';
import type { CommandPosition } from '../calls/running-command.js';
import { SUSPENDED } from '../entry-result.js';
import type { Message } from '../messages/delivery.js';
import { getKind } from '../messages/message.js';
import type { MessageState } from '../messages/message-state.js';
import type { ReplicaContext } from '../replica-context.js';
import type { Sessions } from '../sessions.js';
import type { QuotaNeed, Shortage } from '../shortage.js';
import type { Section, SectionData } from '../snapshot/sections.js';
import type { Timers } from '../timers.js';
import { getUser, type Holding, RUNS_PER_TURN, weighCall } from './holdings.js';

/** The part of a quota that each cause may fill. Accepted work needs room to finish: see `getAllowance`. */
const STOPS_AT = { client: 1, message: 2, timer: 2, 'session-end': Infinity } as const;

/**
 * The kinds of work that a user causes for later. `calls` are its timers and messages. `releases` are the runs of
 * `sessionEnded()`: they count separately, because a user with endless timers would otherwise keep its locks.
 */
type DeferredWork = 'calls' | 'releases';

/** The deferred work of a user since its last turn. */
export interface UserRuns extends Record<DeferredWork, number> {
  readonly principal: LoggedPrincipal;
}

interface Core extends ReplicaContext {
  readonly sessions: Sessions;
  readonly timers: Timers;
  readonly messages: { readonly state: MessageState; readonly running: Message | undefined };
}

export class UserQuotas {
  readonly section: Section = {
    name: 'quotas',
    save: () => this.#save(),
    decode: (data) => this.#decode(data),
    convertForRestore: (head) => head,
  };
  /** The users whose deferred work has run since their last turn, or waits for the next. By ID. */
  readonly active = new Map<string, UserRuns>();
  /** The part of {@link active} that needs a turn soon, the earliest first. Only a hint for the leader. */
  readonly urgent = new Set<UserRuns>();
  /** Called when the replica begins to work for another user, or for none. Must not throw. */
  onPayer: ((user: LoggedPrincipal | undefined) => void) | undefined;
  readonly #core: Core;
  #payer: LoggedPrincipal | undefined;

  constructor(core: Core) {
    this.#core = core;
  }

  /** Whether deferred work of the principal may run now. Otherwise it must wait for the user's turn. */
  mayRun(principal: LoggedPrincipal | undefined, kind: DeferredWork): boolean {
    return !principal?.quotas || (this.active.get(principal.id)?.[kind] ?? 0) < RUNS_PER_TURN;
  }

  /** Stops the timers and messages of a user until its turn. */
  hold(user: LoggedPrincipal): void {
    this.#count(user, 'calls', RUNS_PER_TURN);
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
    const { machines, messages, timers } = this.#core;
    const { byUser } = messages.state.mailboxes;
    if (holding === 'messages') return byUser.message.get(user);
    let used = holding === 'timers' ? timers.byUser.get(user) + byUser.timer.get(user) : 0;
    for (const keys of machines.keyed) used += keys.getUsage(user)[holding];
    return used;
  }

  /** Returns the part of its quota that the principal would fill with `added` more: 1 is full. */
  getFraction(principal: LoggedPrincipal | undefined, holding: Holding, added: number): number {
    if (!principal?.quotas) return 0;
    return (
      (this.getUsed(principal.id, holding) + added) /
      this.#getLimit(principal.id, holding, principal.quotas[holding])
    );
  }

  /** Checks whether the running command may add this much. */
  findShortage({ cause, principal }: CommandPosition, holding: Holding, added: number): Shortage | undefined {
    if (!principal?.quotas) return undefined;
    const shortage = added > 0 ? this.#check(STOPS_AT[cause], principal, holding, added) : undefined;
    if (shortage || holding !== 'messages' || cause !== 'client') return shortage;
    // Messages may overdraw the quotas of entities. If they have, further ones would be accepted and then wait.
    return this.#check(1, principal, 'entities', 0) ?? this.#check(1, principal, 'storedBytes', 0);
  }

  /** Repeats {@link findShortage} for a message or timer that waits. */
  hasRoom({ added, holding, limit, user }: QuotaNeed, letter: Message): boolean {
    const allowance = STOPS_AT.message * this.#getLimit(user, holding, limit);
    return this.#getUsedWithout(letter, user, holding) + added <= allowance;
  }

  #check(
    maxFraction: number,
    { id: user, quotas }: LoggedPrincipal,
    holding: Holding,
    added: number,
  ): Shortage | undefined {
    const limit = this.#getLimit(user, holding, quotas?.[holding]);
    const used = this.#getUsedWithout(this.#core.messages.running, user, holding);
    const isAbove = (used + added) / limit > maxFraction;
    if (!isAbove) return undefined;
    const isTooLarge = added / limit > maxFraction;
    const advice = `${isTooLarge ? '' : 'release some, or '}raise quotas.${holding} in startNode`;
    return {
      need: { kind: 'quota', user, holding, added, limit },
      isTooLarge,
      message: `${JSON.stringify(user)} would exceed its quota of ${limit} ${holding}; ${advice}`,
      data: { quota: holding },
    };
  }

  /** A message or timer frees its own room when it succeeds. If it counted, it could wait for itself. */
  #getUsedWithout(letter: Message | undefined, user: string, holding: Holding): number {
    const used = this.getUsed(user, holding);
    if (!letter || getUser(letter.principal) !== user || holding !== `${getKind(letter)}s`) return used;
    return this.#core.messages.state.mailboxes.isStored(letter) ? used - weighCall(letter) : used;
  }

  /** Prefers the quotas in the current entry, if it is the user's: deferred work has inherited older ones. */
  #getLimit(user: string, holding: Holding, inherited: number | undefined): number {
    const ofEntry = this.#core.principal;
    return (ofEntry?.id === user ? ofEntry.quotas?.[holding] : inherited) ?? Infinity;
  }

  #count(principal: LoggedPrincipal, kind: DeferredWork, runs: number): void {
    const user = this.active.get(principal.id) ?? { principal, calls: 0, releases: 0 };
    user[kind] = Math.min(user[kind] + runs, RUNS_PER_TURN);
    this.active.set(principal.id, user);
    // Early, so that a user within its quota seldom waits.
    if (2 * user[kind] >= RUNS_PER_TURN || this.#core.messages.state.mailboxes.held.has(principal.id))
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
    if (messages.state.mailboxes.resume(id, RUNS_PER_TURN)) this.#count(user.principal, 'calls', 0);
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
