/** Applies `erase` entries. The texts in this file are part of the log's semantics. */
import {
  DecoraftError,
  getAccountHolder,
  isReserved,
  NO_BYTES,
  toSharedAccount,
} from '../../toolkit/base/index.js';
import {
  type EntityAddress,
  type ErasureRecord,
  type ErasureTargets,
  KEYS_MACHINE,
  type MessageError,
  type Outcome,
  canonicalEncode,
} from '../../toolkit/protocol/index.js';
import { hashString } from '../../toolkit/rows/index.js';
import type { Timer } from '../../toolkit/state-machine/timers/timers.js';
import { removeLetters } from '../../toolkit/state-machine/messages/interventions.js';
import type { PausableWork } from '../../toolkit/state-machine/entry/pausable.js';
import type {
  EntryHandlers,
  ErasedData,
  ReplicaFeature,
  StoredRun,
} from '../../toolkit/state-machine/seams/seams.js';
import { countReplyBytes } from '../../toolkit/state-machine/sessions/sessions.js';
import {
  decodeSectionHead,
  type Section,
  type SectionData,
} from '../../toolkit/state-machine/sections/sections.js';
import { findDeclaredOwner } from '../../toolkit/state-machine/timers/attribution.js';
import { removeWriters } from '../../toolkit/state-machine/store/entities/meter.js';
import { decodeRecord, encodeRecord } from '../../toolkit/state-machine/store/entities/record.js';
import { MAX_TRIVIAL_RESULT_BYTES } from '../../toolkit/state-machine/features/keys/idempotency-keys.js';
import type { Replica } from '../../toolkit/state-machine/index.js';
import { type CleanupFailures, Cleanups } from './cleanup.js';
import { ErasureMemory, getErasureFingerprint } from './memory.js';
import {
  createLetterFilters,
  createMatcher,
  findEvents,
  findStore,
  type Matcher,
  matchesAddress,
  matchesOwner,
} from './search.js';
import type { Semantics } from '../../toolkit/state-machine/semantics/versions.js';
import { NamedSubscriptions } from '../export/index.js';

/** Proposed by the leader of each part of a group. Safe to repeat. */
export interface EraseProposal extends ErasureTargets, ErasureRecord {
  readonly kind: 'erasure.erase';
  /** Whether the parents of erased runs stay, so that their steps must fail. */
  readonly keepsParents: boolean;
  /** Set if an earlier entry has called `beforeErasure()` for these keys. */
  readonly skipsCleanup?: boolean;
  /** After this time, sessions forget the replies that they hold now. */
  readonly replyGraceMs: number;
}

const ERASED: MessageError = { code: 'NotFound', message: 'the data of this step was erased' };

const FORGOTTEN_REPLY: Outcome = {
  kind: 'error',
  code: 'Indeterminate',
  message: 'the command has run, but an erasure has since deleted its reply; query the state',
  data: NO_BYTES,
};

/**
 * A session keeps its last replies until its next command, which an idle backend may never send. A reply does
 * not say whose data it has. So all replies up to an erasure are dropped, once their callers have had time to
 * retry.
 */
interface ReplySweep {
  readonly dueMs: number;
  index: number;
}

export class Erasures implements ReplicaFeature, ErasedData {
  static readonly feature = 'erasure';

  readonly entries: EntryHandlers<EraseProposal> = {
    'erasure.erase': (erasure) => this.#applyEntry(erasure),
  };
  readonly section: Section = {
    name: 'erasure.memory',
    save: () => this.#save(),
    decode: (data) => this.#decode(data),
  };
  readonly cleanups: Cleanups;
  readonly parts: readonly ReplicaFeature[];
  readonly erased: ErasedData = this;
  memory = new ErasureMemory();
  readonly #replica: Replica;
  #sweeps: ReplySweep[] = [];

  constructor(replica: Replica) {
    this.#replica = replica;
    this.cleanups = new Cleanups(replica);
    this.parts = [this.cleanups];
  }

  get forgottenUntilMs(): number {
    return this.memory.forgottenUntilMs;
  }

  get records(): readonly ErasureRecord[] {
    return this.memory.records;
  }

  getTimeMs(target: EntityAddress | string): number {
    return this.memory.isEmpty ? 0 : this.memory.getTimeMs(getErasureFingerprint(target));
  }

  encode(): Iterable<Uint8Array> {
    return this.memory.encode();
  }

  inherit(chunks: Iterable<Uint8Array>): void {
    this.memory = ErasureMemory.decode(chunks);
  }

  get #rules(): Semantics['erasures'] {
    return this.#replica.semantics.erasures;
  }

  *#applyEntry(erasure: EraseProposal): PausableWork<Uint8Array> {
    // The cleanups may change other entities.
    this.#replica.features.ownership.assertNotFrozen();
    const entities = erasure.entities.filter((address) => !this.#hasOtherOwner(address, erasure));
    const failures = yield* this.apply({ ...erasure, entities });
    return failures.length > 0 ? this.#replica.codec.encode(failures) : NO_BYTES;
  }

  /** The search runs outside of the log, so a command may have declared another owner since. */
  #hasOtherOwner({ key, machine }: EntityAddress, { principals }: EraseProposal): boolean {
    const store = findStore(this.#replica, machine);
    const record = principals.length > 0 ? store?.readRecord(key) : undefined;
    const owner =
      store && record && findDeclaredOwner(store.machine.instance, key, decodeRecord(record).header.owner);
    return owner !== undefined && !principals.includes(owner);
  }

  /** Only an entry may call this, or a restore that prepares the first state of a new cluster. */
  *apply(erasure: EraseProposal): PausableWork<CleanupFailures> {
    const { keys, machines, meters, quotas, sessions } = this.#replica;
    const named = this.#replica.find(NamedSubscriptions);
    const matcher = createMatcher(erasure);
    const failures = erasure.skipsCleanup ? [] : yield* this.cleanups.run(erasure.entities);
    // A child that has not inherited its owner has declared it, so its parent belongs to another.
    const keepsParent = ({ principal }: StoredRun): boolean =>
      erasure.keepsParents || (erasure.principals.length > 0 && !matchesOwner(matcher, principal));
    for (const address of erasure.entities) this.#eraseEntity(address, keepsParent);
    for (const address of erasure.shared) this.#leaveEntity(address, matcher);
    this.#eraseLetters(matcher);
    this.#replica.messages.ranges.forgetDeletedKeys();
    for (const topic of named?.all ?? [])
      named!.removeEvents(topic, findEvents(this.#replica, matcher, topic));
    const results = keys.state.findResults(erasure.entities);
    if (machines.activations.of(KEYS_MACHINE)) keys.change((own) => own.erase(erasure.principals, results));
    const accounts = [...erasure.principals, ...erasure.principals.map(toSharedAccount)];
    for (const principal of accounts) {
      for (const { id } of sessions.ofPrincipal(principal)) sessions.end(id);
      quotas.beginTurn(principal);
    }
    meters.removeUsers(accounts);
    if (accounts.length > 0) this.#leaveSingleMachines(matcher);
    // At once, because an erasure only waits for the items that are already queued for other parts.
    this.#replica.features.ownership.backlogs?.review();
    this.memory.add(erasure, this.#rules.maxFingerprints);
    this.#scheduleSweep(erasure.replyGraceMs);
    this.#replica.options.onErased?.();
    return failures;
  }

  get nextDueMs(): number {
    return this.#sweeps[0]?.dueMs ?? Infinity;
  }

  runDue(): void {
    const { index } = this.#sweeps.shift()!;
    for (const session of this.#replica.sessions.alive()) {
      const old = [...session.replies].filter(([, reply]) => reply.index <= index);
      for (const [sequence, reply] of old) {
        if (!mayHoldData(reply.outcome)) continue;
        const forgotten = { ...reply, outcome: FORGOTTEN_REPLY };
        session.replies.set(sequence, forgotten);
        session.replyBytes += countReplyBytes(forgotten) - countReplyBytes(reply);
      }
    }
  }

  #scheduleSweep(graceMs: number): void {
    const { time, visibleIndex: index } = this.#replica;
    const dueMs = time + graceMs;
    const last = this.#sweeps.at(-1);
    if (last && last.dueMs >= dueMs - this.#rules.sharedSweepFraction * graceMs) last.index = index;
    else this.#sweeps.push({ dueMs, index });
  }

  #eraseEntity(address: EntityAddress, keepsParent: (child: StoredRun) => boolean): void {
    const { effects, features, live, options, subscriptions, tables } = this.#replica;
    const { key, machine } = address;
    const store = findStore(this.#replica, machine);
    if (!store || !features.ownership.holds(machine, key)) return;
    const record = store.readRecord(key);
    if (record) {
      const run = features.runs?.read(store.machine, decodeRecord(record).state);
      if (run && keepsParent(run)) run.failParent(ERASED);
      options.beforeChange?.(machine, key);
      features.ownership.noteChange(machine, key);
      store.replace(key, undefined);
      tables.destroy({ ...store.machine, key });
      live.find(machine)?.invalidateEntity(key);
    }
    // The order of topics differs between replicas.
    const subscribers = [...subscriptions.topicsOfInstance(machine, key)]
      .flatMap((topic) => [...topic.subscriptions])
      .toSorted((left, right) => left.id - right.id);
    const error = new DecoraftError('NotFound', 'the entity was erased, with its unread events');
    effects.addNotices(subscriptions.end(subscribers, error));
    options.onErased?.(address);
    options.onIntervention?.(address, 'erased it');
  }

  /** Removes the IDs of the principals from the accounts and signals of an entity that stays. */
  #leaveEntity({ key, machine }: EntityAddress, { hasPrincipal }: Matcher): void {
    const { features, live, options } = this.#replica;
    const store = findStore(this.#replica, machine);
    const record = features.ownership.holds(machine, key) ? store?.readRecord(key) : undefined;
    if (!store || !record) return;
    options.onIntervention?.({ machine, key }, 'erased one of its writers');
    const { header, state } = decodeRecord(record);
    const timers = header.timers.map((timer) => hidePayer(timer, hasPrincipal));
    if (!header.meter && timers.every((timer, at) => timer === header.timers[at])) return;
    const meter = header.meter && removeWriters(header.meter, hasPrincipal);
    features.ownership.noteChange(machine, key);
    const rest = features.runs?.removeSenders(store.machine, state, hasPrincipal) ?? state;
    store.replace(key, encodeRecord({ header: { ...header, meter, timers }, state: rest }));
    // Live queries watch the instance that has just left the cache.
    live.find(machine)?.invalidateEntity(key);
  }

  #leaveSingleMachines({ hasPrincipal }: Matcher): void {
    const { timers } = this.#replica;
    const all = timers.all();
    const hide = (timer: Timer): Timer => hidePayer(timer, hasPrincipal);
    if (all.some(({ waiting }) => waiting.some((timer) => hide(timer) !== timer)))
      timers.restore(all.map((own) => ({ ...own, waiting: own.waiting.map(hide) })));
  }

  #eraseLetters(matcher: Matcher): void {
    const { messages } = this.#replica;
    const { isErased } = createLetterFilters(this.#replica, matcher);
    for (const { message } of removeLetters(this.#replica, isErased)) {
      const { principal, reply } = message;
      const owner = principal?.owner;
      // The runs of an erased principal follow at a later entry, and must not begin their undos before that.
      if (owner !== undefined && matcher.hasPrincipal(owner)) continue;
      if (reply && !matchesAddress(matcher, reply)) messages.fail({ ...message, key: undefined }, ERASED);
    }
  }

  #save(): SectionData | undefined {
    if (this.memory.isEmpty && this.#sweeps.length === 0) return undefined;
    return { head: canonicalEncode(this.#sweeps), chunks: this.memory.encode() };
  }

  #decode(data: SectionData | undefined): () => void {
    const sweeps = data ? (decodeSectionHead(data.head) as ReplySweep[]) : [];
    const memory = ErasureMemory.decode(data?.chunks ?? []);
    return () => {
      this.#sweeps = sweeps;
      this.memory = memory;
    };
  }
}

/** A recurring timer would keep the ID of an erased user forever, in the name of the account that pays for it. */
function hidePayer<Own extends Pick<Timer, 'principal'>>(timer: Own, isErased: (id: string) => boolean): Own {
  const { principal } = timer;
  if (principal?.actor === undefined || !isReserved(principal.actor) || !isErased(principal.id)) return timer;
  const id = `decoraft:erased:${hashString(getAccountHolder(principal.id))}`;
  return { ...timer, principal: { ...principal, id } };
}

/** A client needs `Moved` to repeat its command in another part. */
function mayHoldData(outcome: Outcome): boolean {
  return outcome.kind === 'value'
    ? outcome.value.length > MAX_TRIVIAL_RESULT_BYTES
    : outcome.code !== 'Moved';
}
