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
import { ByteReader, ByteWriter, type LoggedPrincipal, type StoredQuotas } from '../../../base/index.js';
import { readMany, readPrincipal, writePrincipal } from '../../../protocol/index.js';
import type { CommandPosition } from '../calls/running-command.js';
import type { ReplicaCore } from '../replica-core.js';
import type { EntryHandlers, Feature } from '../seams.js';
import type { Section, SectionData } from '../snapshot/sections.js';
import { type Holding, type Lane, QuotaError, RUNS_PER_TURN, type Users } from './holdings.js';
import type { EntityStores } from '../../features/entities/feature.js';
import type { Messages } from '../messages/messages.js';

/** The part of a quota that each cause may fill. Accepted work needs room to finish: see `getAllowance`. */
const STOPS_AT = { client: 1, message: 2, timer: 2, 'session-end': Infinity } as const;

/** The deferred work of a user since its last turn. */
export interface UserRuns extends Record<Lane, number> {
  readonly principal: LoggedPrincipal;
}

type Core = ReplicaCore & { readonly entities: EntityStores; readonly messages: Messages };

export class UserQuotas implements Feature, Users {
  readonly users: Users = this;
  readonly entries: EntryHandlers = {
    'user-turns': ({ users }) => users.forEach((id) => this.#beginTurn(id)),
  };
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

  mayRun(principal: LoggedPrincipal | undefined, lane: Lane): boolean {
    return !principal?.quotas || (this.active.get(principal.id)?.[lane] ?? 0) < RUNS_PER_TURN;
  }

  hold(user: LoggedPrincipal): void {
    this.#count(user, 'calls', RUNS_PER_TURN);
  }

  runDeferred<Result>(principal: LoggedPrincipal | undefined, lane: Lane, work: () => Result): Result {
    const before = this.#payer;
    if (principal?.quotas) this.#count(principal, lane, 1);
    this.bill(principal);
    try {
      return work();
    } finally {
      this.bill(before);
    }
  }

  bill(principal: LoggedPrincipal | undefined): void {
    const payer = principal?.quotas && principal;
    if (payer !== this.#payer) this.onPayer?.(payer);
    this.#payer = payer;
  }

  /** Returns how much the group keeps for a user. */
  getUsed(user: string, holding: Holding): number {
    const { entities, messages, timers } = this.#core;
    const { byUser } = messages.state.mailboxes;
    if (holding === 'messages') return byUser.message.get(user);
    let used = holding === 'timers' ? timers.byUser.get(user) + byUser.timer.get(user) : 0;
    for (const store of entities.stores.values()) used += store.getUsage(user)[holding];
    return used;
  }

  getFraction(principal: LoggedPrincipal | undefined, holding: Holding, added: number): number {
    const quotas = this.#getQuotas(principal);
    return quotas ? (this.getUsed(principal!.id, holding) + added) / quotas[holding] : 0;
  }

  assertRoom({ cause, principal }: CommandPosition, holding: Holding, added: number): void {
    // Earlier messages have overdrawn these. Further ones would be accepted, and then fail.
    for (const each of holding === 'messages' && cause === 'client'
      ? (['entities', 'storedBytes'] as const)
      : [])
      if (this.getFraction(principal, each, 0) > 1)
        throw new QuotaError(principal!.id, each, this.#getQuotas(principal)![each]);
    if (added > 0 && this.getFraction(principal, holding, added) > STOPS_AT[cause])
      throw new QuotaError(principal!.id, holding, this.#getQuotas(principal)![holding]);
  }

  /** An entry of the user has newer quotas than the work that it has deferred. */
  #getQuotas(principal: LoggedPrincipal | undefined): StoredQuotas | undefined {
    const { principal: ofEntry } = this.#core;
    return principal?.quotas && (ofEntry?.id === principal.id ? ofEntry : principal).quotas;
  }

  #count(principal: LoggedPrincipal, lane: Lane, runs: number): void {
    const user = this.active.get(principal.id) ?? { principal, calls: 0, releases: 0 };
    user[lane] = Math.min(user[lane] + runs, RUNS_PER_TURN);
    this.active.set(principal.id, user);
    // Early, so that a user within its quota seldom waits.
    if (2 * user[lane] >= RUNS_PER_TURN || this.#core.messages.state.mailboxes.held.has(principal.id))
      this.urgent.add(user);
  }

  #beginTurn(id: string): void {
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
