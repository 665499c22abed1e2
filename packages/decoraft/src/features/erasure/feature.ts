/** Applies `erase` entries. The texts in this file are part of the log's semantics. */
import {
  ByteReader,
  ByteWriter,
  DecoraftError,
  getAccountHolder,
  isReserved,
  NO_BYTES,
  toSharedAccount,
} from '../../../base/index.js';
import {
  type EntityAddress,
  type EraseProposal,
  hasEnded,
  isWorkflow,
  KEYS_MACHINE,
  type MessageError,
  operationId,
  type Outcome,
  readMany,
  RESUME,
} from '../../../protocol/index.js';
import { hashString } from '../../../rows/index.js';
import type { Timer } from '../../replica/timers/timers.js';
import type { PausableWork } from '../../replica/common/pausable.js';
import type { EntryHandlers, Feature } from '../../replica/registry/seams.js';
import { countReplyBytes } from '../../replica/sessions/sessions.js';
import type { Section, SectionData } from '../../replica/common/sections.js';
import { findDeclaredOwner } from '../../replica/timers/attribution.js';
import { removeWriters } from '../../store/entities/meter.js';
import { decodeRecord, encodeRecord } from '../../store/entities/record.js';
import { MAX_TRIVIAL_RESULT_BYTES } from '../keys/idempotency-keys.js';
import type { Journal } from '../workflows/journal.js';
import { type CleanupFailures, Cleanups } from './cleanup.js';
import { ErasureMemory } from './memory.js';
import {
  createLetterFilters,
  createMatcher,
  type ErasableReplica,
  findEvents,
  findStore,
  getParentAddress,
  type Matcher,
  matchesAddress,
  matchesOwner,
  readJournal,
} from './search.js';
import { removeSenders } from './senders.js';
import type { Semantics } from '../../semantics/versions.js';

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

export class Erasures implements Feature {
  readonly entries: EntryHandlers = { erase: (erasure) => this.#applyEntry(erasure) };
  readonly section: Section = {
    name: 'erasures',
    save: () => this.#save(),
    decode: (data) => this.#decode(data),
    convertForRestore: (head) => head,
  };
  readonly cleanups: Cleanups;
  memory = new ErasureMemory();
  /** Set by a replay. Called after an entity was erased, and must not throw. */
  onErased: ((address: EntityAddress) => void) | undefined;
  /** Set by a node. Called after each erasure, and must not throw. */
  onApplied: (() => void) | undefined;
  readonly #replica: ErasableReplica;
  #sweeps: ReplySweep[] = [];

  constructor(replica: ErasableReplica) {
    this.#replica = replica;
    this.cleanups = new Cleanups(replica);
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
    const { keys, machines, meters, named, quotas, sessions } = this.#replica;
    const matcher = createMatcher(erasure);
    const failures = erasure.skipsCleanup ? [] : yield* this.cleanups.run(erasure.entities);
    // A child that has not inherited its owner has declared it, so its parent belongs to another.
    const keepsParent = ({ principal }: Journal): boolean =>
      erasure.keepsParents || (erasure.principals.length > 0 && !matchesOwner(matcher, principal));
    for (const address of erasure.entities) this.#eraseEntity(address, keepsParent);
    for (const address of erasure.shared) this.#leaveEntity(address, matcher);
    this.#eraseLetters(matcher);
    this.#replica.messages.ranges.forgetDeletedKeys();
    for (const topic of named.all) named.removeEvents(topic, findEvents(this.#replica, matcher, topic));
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
    this.onApplied?.();
    return failures;
  }

  /** Takes over the memory of the group from which this one was split. */
  inherit(chunks: Iterable<Uint8Array>): void {
    this.memory = ErasureMemory.decode(chunks);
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

  #eraseEntity(address: EntityAddress, keepsParent: (child: Journal) => boolean): void {
    const { effects, features, live, options, subscriptions, tables } = this.#replica;
    const { key, machine } = address;
    const store = findStore(this.#replica, machine);
    if (!store || !features.ownership.holds(machine, key)) return;
    const record = store.readRecord(key);
    if (record) {
      const journal = readJournal(store, decodeRecord(record).state);
      if (journal && keepsParent(journal)) this.#failParentStep(machine, journal);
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
    this.onErased?.(address);
    options.onIntervention?.(address, 'erased it');
  }

  #failParentStep(machine: EntityAddress['machine'], journal: Journal): void {
    const { codec, messages } = this.#replica;
    const { parent, principal, status } = journal;
    const receiver = getParentAddress(this.#replica, journal);
    if (!parent || !receiver || hasEnded(status)) return;
    const ticket = { uuid: parent.uuid, step: parent.step };
    const args = codec.encode([parent.id, ticket, 'error', new Uint8Array(codec.encode(ERASED))]);
    const operation = operationId(RESUME);
    messages.send([{ ...receiver, operation, args, principal, reply: undefined }], {
      machine,
      key: undefined,
    });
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
    const rest = isWorkflow(store.machine.table) ? removeSenders(state, hasPrincipal) : state;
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
    for (const { message } of messages.remove(isErased)) {
      const { principal, reply } = message;
      const owner = principal?.owner;
      // The runs of an erased principal follow at a later entry, and must not begin their undos before that.
      if (owner !== undefined && matcher.hasPrincipal(owner)) continue;
      if (reply && !matchesAddress(matcher, reply)) messages.fail({ ...message, key: undefined }, ERASED);
    }
  }

  #save(): SectionData | undefined {
    if (this.memory.isEmpty && this.#sweeps.length === 0) return undefined;
    const writer = new ByteWriter().u32(this.#sweeps.length);
    for (const { dueMs, index } of this.#sweeps) writer.f64(dueMs).u53(index);
    return { head: writer.finish(), chunks: this.memory.encode() };
  }

  #decode(data: SectionData | undefined): () => void {
    const reader = data && new ByteReader(data.head);
    const sweeps = reader ? readMany(reader, () => ({ dueMs: reader.f64(), index: reader.u53() })) : [];
    const memory = ErasureMemory.decode(data?.chunks ?? []);
    return () => {
      this.#sweeps = [...sweeps];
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
