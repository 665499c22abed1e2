/**
 * Finds out what other code, the *candidate*, would have done with a history.
 *
 * The log itself cannot run through other code: verdicts name the steps of an entry, and the parts of a split
 * group confirm each other's messages by number. So the history runs as it did in the cluster, and this class
 * repeats each change on a copy of its key. **Each key receives exactly the commands and messages that it
 * really received**, with the same time and random numbers. Only its timers are those of the candidate.
 *
 * Keys are therefore independent. A split does not matter, and each key can be repaired alone. A message that
 * the candidate would have sent differently is reported like another result: both have left the key, and stay
 * as they were.
 *
 * Machines that use `ref` or a unique index are the exception. Their commands may read any entity, so the candidate
 * copies all entities at the beginning: such a machine is *mirrored*. The candidate then repeats whole transactions,
 * and `linked-keys.ts` notes which keys they have changed together.
 *
 * An operator may already have corrected a key by hand. The candidate repeats that correction although it has
 * not caused the damage, so its state may be wrong too. Only a person can tell, so such a key needs a decision.
 */
import { areEqualBytes, bytesToKey, getActor, DecoraftError } from '../../toolkit/base/index.js';
import {
  type Call,
  checkEntityKey,
  isWorkflow,
  type MachineId,
  type Outcome,
} from '../../toolkit/protocol/index.js';
import { decodeCall } from '../../toolkit/state-machine/machines/decode-call.js';
import type { CommandPosition } from '../../toolkit/state-machine/entry/position.js';
import { getDefinition } from '../../toolkit/state-machine/machines/definition.js';
import { getApplication } from '../../toolkit/state-machine/machines/machine-versions.js';
import type { RegisteredMachine } from '../../toolkit/state-machine/machines/registration.js';
import type { Address } from '../../toolkit/state-machine/entry/delivery.js';
import type { EntityTimer } from '../../toolkit/state-machine/store/entities/record.js';
import { findChangedFields, findRemedy, type Remedy } from './difference.js';
import {
  type EntityReplica,
  findHeader,
  type Image,
  isSameTimer,
  listTimers,
  readImage,
  subtract,
} from './image.js';
import { DerivedMirror } from './derived-mirror.js';
import { type ClassOfMachine, LinkedKeys, listLinkedMachines } from './linked-keys.js';
import { listEffects, NO_EFFECTS, type Output, Shadow } from './shadow.js';
import type { InstanceChange } from '../../toolkit/state-machine/transaction/command.js';
import type { RepairProposal } from './records.js';

/** The most differing results and messages of one key that are kept. Further ones are only counted. */
const MAX_OUTPUTS = 3;
const MAX_NAMED_KEYS = 20;
/** Ends a timer of the candidate that schedules itself again without a delay. */
const MAX_TIMERS_IN_A_ROW = 100_000;
/** The errors that the user's code decides. Others, such as a full queue, would have stopped any release. */
const ERRORS_OF_CODE: ReadonlySet<string> = new Set([
  'AlreadyExists',
  'CommandRejected',
  'NotFound',
  'PermissionDenied',
  'Internal',
]);

export interface CandidateOptions {
  /**
   * The machines to follow, each with a release or else its newest code. Empty for all machines. Without this
   * option, the candidate runs nothing: each key keeps the state that it had at the beginning.
   */
  readonly releases?: ReadonlyMap<string, number | undefined> | undefined;
  /** As `machine/key`. By default, all. */
  readonly keys?: ReadonlySet<string> | undefined;
}

export interface DescribedCall {
  /** `machine.method` */
  readonly name: string;
  readonly args: readonly unknown[];
}

interface Sides<Value> {
  readonly actual: Value;
  readonly candidate: Value;
}

export type OutputDifference = { readonly index: number; readonly command: DescribedCall } & (
  | ({ readonly kind: 'result' } & Sides<Outcome>)
  | ({ readonly kind: 'messages' } & Sides<readonly DescribedCall[]>)
);

interface Doubt {
  readonly index: number;
  readonly description: string;
}

export interface KeyDifference {
  readonly machine: string;
  /** `undefined` for a single machine. */
  readonly key: string | undefined;
  /** The fields that differ; `undefined` if the entity does not exist; the error if it cannot be read. */
  readonly state: Sides<object | string | undefined>;
  /** The pending timers that only one side has. */
  readonly timers: Sides<readonly (DescribedCall & { readonly dueMs: number })[]>;
  /** Whether a repair leaves the timers as they are, because those of the candidate could repeat work. */
  readonly keepsTimers: boolean;
  /** The first of {@link outputCount}. */
  readonly outputs: readonly OutputDifference[];
  readonly outputCount: number;
  /** The latest events that make the candidate's state doubtful, such as an edit by an operator. */
  readonly doubts: readonly Doubt[];
  /** The changes since the beginning that the candidate has not run, so that a repair undoes them. */
  readonly undoneCount: number;
  readonly remedy: Remedy;
  /** Equal for all keys that must be repaired together. `undefined` for a key without links. */
  readonly linkedSet: string | undefined;
}

/** A key that has a copy. */
interface Tracked extends Address {
  /** The part of the group in which the key has last changed. */
  part: EntityReplica;
  /** Whether the key exists in that part. */
  exists: boolean;
  /** The `Removal.count` of the machine when the copy was made. */
  readonly removalCount: number;
  /** Set if the copy may have missed a change of the key. Says why. */
  gap: string | undefined;
  /** The last entry at which the timers of the copy were checked. */
  index: number;
  keepsTimers: boolean;
  readonly outputs: OutputDifference[];
  outputCount: number;
  doubts: readonly Doubt[];
  /** The failed timers that the candidate has not scheduled for the same time: see {@link identifyLetter}. */
  strayTimers?: Set<string>;
  undoneCount: number;
}

/** The machines of which the candidate has all entities of one part. */
interface Mirror {
  /** The `Removal.count` of each machine when its entities were copied. */
  readonly machines: Map<MachineId, number>;
  /** The revision of the part's activations for which {@link Candidate.followLinks} has run. */
  readonly revision: number;
}

/** Follows the replays of all parts of one group. A parent must have handed over before its child begins. */
export class Candidate {
  /** The code that runs, by the ID of its machine. */
  readonly machines = new Map<MachineId, RegisteredMachine>();
  readonly #options: CandidateOptions;
  readonly #shadow: Shadow;
  /** Only a candidate that runs needs it. */
  readonly #derived: DerivedMirror | undefined;
  readonly #tracked = new Map<string, Tracked>();
  /**
   * The last change, until it has been repeated. That cannot happen within the call that makes the change.
   */
  #change: InstanceChange | undefined;
  #sinceMs = 0;
  readonly #links = new LinkedKeys();
  readonly #mirrors = new WeakMap<EntityReplica, Mirror>();

  /** @param replica See {@link Shadow}. */
  constructor(replica: EntityReplica, options: CandidateOptions) {
    const { releases = new Map<string, number>() } = options;
    this.#options = options;
    this.#shadow = new Shadow(replica, releases);
    this.#derived = options.releases && new DerivedMirror(this.#shadow);
    for (const machine of this.#listFollowable())
      if (releases.size === 0 || releases.has(machine.name) || releases.has(getApplication(machine)))
        this.machines.set(machine.id, machine);
    this.#addLinkedMachines([]);
  }

  /** A run stays on the code with which it began, whatever the active release, so workflows are left out. */
  #listFollowable(): readonly RegisteredMachine[] {
    return [...this.#shadow.replica.machines.registered()]
      .filter(({ instance, table }) => !isWorkflow(table) && !getDefinition(instance.constructor).isBuiltIn)
      .map(({ id }) => this.#shadow.getMachine(id));
  }

  /**
   * Follows all linked machines as soon as one of them is followed, and returns them.
   *
   * @param actual The classes that the cluster has run, which may have other links than those of the candidate.
   */
  #addLinkedMachines(actual: readonly ClassOfMachine[]): readonly RegisteredMachine[] {
    const followable = this.#listFollowable();
    const ids = listLinkedMachines([...followable, ...actual]);
    const linked = followable.filter(({ id }) => ids.has(id));
    if (!linked.some(({ id }) => this.machines.has(id))) return [];
    for (const machine of linked) this.machines.set(machine.id, machine);
    return linked;
  }

  /** The number of keys that have changed since the beginning, or that the candidate migrates. */
  get keyCount(): number {
    return this.#tracked.size;
  }

  /**
   * Starts to follow a part that holds its keys. Yields after each batch of rows, so that they can be stored.
   */
  *begin(actual: EntityReplica): Generator<void> {
    if (this.#options.releases) this.#sinceMs ||= Math.max(1, actual.time);
    this.#shadow.replica.limits.restore(actual.limits.current);
    actual.commands.afterChange = ({ first, instances }) => {
      this.#change = first;
      for (const { machine } of instances)
        this.#derived?.noteChange(actual, { machine: machine.id, key: machine.key });
    };
    yield* this.#mirrorDerived(actual);
    for (const tracked of this.#tracked.values()) if (holds(actual, tracked)) moveTo(actual, tracked);
    yield* this.followLinks(actual);
    for (const { id, version } of this.machines.values()) {
      const active = actual.machines.activations.of(id);
      // A migration concerns every key, and must start from the state before the cluster has run its own.
      if (active && active.activated.version !== version)
        yield* visitAll(actual, id, (address) => this.#track(actual, address));
    }
  }

  *#mirrorDerived(actual: EntityReplica): Generator<void> {
    const derived = this.#derived;
    if (!derived) return;
    this.#shadow.adoptSettings(actual);
    for (const machine of [...derived.machines].filter((id) => actual.machines.activations.of(id)))
      for (const _ of visitAll(actual, machine, (address) => derived.noteChange(actual, address))) {
        derived.update();
        yield;
      }
  }

  /** Mirrors the machines that the active releases link. Must follow each entry. Yields like {@link begin}. */
  *followLinks(actual: EntityReplica): Generator<void> {
    const { activations } = actual.machines;
    const { machines: mirrored = new Map<MachineId, number>(), revision } = this.#mirrors.get(actual) ?? {};
    if (activations.revision === revision || !actual.features.ownership.isReady) return;
    this.#mirrors.set(actual, { machines: mirrored, revision: activations.revision });
    const classes = activations.listed.map(({ machine: id }) => ({ id, table: activations.of(id)! }));
    for (const { id, name } of this.#addLinkedMachines(classes)) {
      const removalCount = countRemovals(actual, id);
      if ((mirrored.get(id) ?? removalCount) !== removalCount)
        throw new DecoraftError(
          'InvalidArgument',
          `an operator has removed the linked machine ${name}; choose a later --from`,
        );
      if (mirrored.has(id)) continue;
      this.#shadow.adoptSettings(actual);
      if (activations.of(id)) yield* this.#mirror(actual, id);
      mirrored.set(id, removalCount);
    }
  }

  #isMirrored(actual: EntityReplica, machine: MachineId): boolean {
    return this.#mirrors.get(actual)?.machines.has(machine) ?? false;
  }

  *#mirror(actual: EntityReplica, machine: MachineId): Generator<void> {
    if (!actual.entities.stores.has(machine)) return;
    this.#assertNotOlder(actual, machine);
    yield* visitAll(actual, machine, (address) => {
      if (!this.#find(address)) this.#copy(actual, address, true);
    });
  }

  /** @param isMirrored Whether other entities may read the copy. Without a candidate that runs, none does. */
  #copy(actual: EntityReplica, address: Address, isMirrored: boolean): void {
    const { key, machine } = address;
    if (!isMirrored || key === undefined) this.#shadow.copy(actual, address);
    else if (this.#options.releases) this.#shadow.mirror(actual, { machine, key });
    else if (this.#isSelected(actual, address)) this.#shadow.copy(actual, address);
  }

  /** The candidate needs all keys of a linked machine, even if the operator has selected only some. */
  #isSelected(actual: EntityReplica, address: Address): boolean {
    const { keys, releases } = this.#options;
    return (
      (!!releases && this.#isMirrored(actual, address.machine)) || keys?.has(this.#getName(address)) !== false
    );
  }

  /** Continues from the actual state of a key. Returns whether it was tracked. */
  #forget(actual: EntityReplica, address: Address): boolean {
    if (this.#isMirrored(actual, address.machine)) this.#copy(actual, address, true);
    return this.#tracked.delete(this.#getName(address));
  }

  /** Notes the other entities that a transaction has changed, in the cluster or in the candidate. */
  #link(actual: EntityReplica, root: Address, { messages, nested }: Omit<Output, 'outcome'>): void {
    const followed = [root, ...nested].filter(({ machine }) => this.machines.has(machine));
    if (nested.length === 0 || followed.length === 0) return;
    this.#links.link(followed.map((address) => this.#getName(address)));
    // The entry that activates a link may already run a message that uses it.
    const isComplete = [root, ...nested].every(({ machine }) => this.#isMirrored(actual, machine));
    for (const address of followed) {
      const tracked = this.#track(actual, address);
      if (!tracked) continue;
      if (!isComplete) tracked.gap = UNMIRRORED;
      if (this.#options.releases || address === root) continue;
      tracked.undoneCount += 1;
      tracked.keepsTimers ||= messages.length > 0;
    }
  }

  /** Must be called before a command or a repair may change a key. */
  beforeChange(actual: EntityReplica, address: Address): void {
    this.flush(actual);
    const tracked = this.#track(actual, address);
    if (!tracked || tracked.index === actual.visibleIndex || !this.#options.releases) return;
    tracked.index = actual.visibleIndex;
    this.#fireOwnTimers(actual, tracked);
  }

  /** See `CommandListener`. */
  afterCommand(
    actual: EntityReplica,
    call: Call,
    position: CommandPosition,
    outcome: Outcome,
    hadObstacle = false,
  ): void {
    const command = this.machines.has(call.machine) ? findCall(actual, call) : undefined;
    if (!command) return;
    this.#derived?.update();
    const key = actual.entities.stores.has(call.machine) ? (command.args[0] as string) : undefined;
    const tracked = this.#find({ machine: call.machine, key });
    if (tracked?.part !== actual || !holds(actual, tracked)) return;
    const sent = this.#change?.command === position ? this.#takeChange(tracked) : NO_EFFECTS;
    if (!this.#options.releases) {
      tracked.keepsTimers ||= position.cause === 'timer';
      return;
    }
    // The logged arguments may have an encoding that only the release of that time can read.
    const args =
      position.cause === 'timer' ? this.#takeTimer(actual, tracked) : actual.codec.encode(command.args);
    if (outcome.kind === 'error' && !args) addStrayTimer(tracked, command);
    if (outcome.kind === 'error' && (hadObstacle || !mayDependOnCode(position, outcome.code))) return;
    // The candidate does that work with its own timer, or not at all.
    const isStrayRetry = position.cause === 'message' && tracked.strayTimers?.has(identifyLetter(actual));
    const own = args && !isStrayRetry ? this.#shadow.run({ ...call, args }, position) : undefined;
    const { index } = position;
    this.#compareEffects(tracked, { index, command }, sent, own);
    if (!own || isSameOutcome(outcome, own.outcome)) return;
    const hasReceiver = position.cause === 'client' || actual.messages.running?.reply !== undefined;
    if (hasReceiver || own.outcome.kind === 'error')
      addOutput(tracked, { kind: 'result', index, command, actual: outcome, candidate: own.outcome });
  }

  /**
   * The copy continues from a repair, because a repair may correct damage from before this replay. The
   * exception is a repair whose own replay began no earlier: it may have had the wrong candidate, or have
   * begun too late.
   */
  afterRepair(actual: EntityReplica, repair: RepairProposal): void {
    const tracked = this.#find(repair);
    if (!tracked) return;
    tracked.exists = repair.record.length > 0;
    if (!this.#options.releases) {
      tracked.undoneCount += 1;
      return;
    }
    const isCovered = repair.sinceMs >= this.#sinceMs && !this.#needsMigration(actual, repair.machine);
    const keepsCopy = isCovered && this.#compareKey(actual, tracked)?.remedy.kind === 'repair';
    if (!keepsCopy) this.#doubtLinkedKeys(actual, tracked);
    if (!keepsCopy) this.#forget(actual, tracked);
    this.afterIntervention(actual, tracked, 'repaired it');
  }

  /** A copy that continues from another state loses its side of the transactions, while the linked copies keep theirs. */
  #doubtLinkedKeys(actual: EntityReplica, repaired: Tracked): void {
    const name = this.#getName(repaired);
    const linked = this.#links.list(name);
    if (linked.length === 1 || (this.#compareKey(actual, repaired)?.remedy.kind ?? 'none') === 'none') return;
    for (const other of linked) {
      const tracked = other !== name && this.#tracked.get(other);
      if (tracked) addDoubt(tracked, `an operator has repaired the linked key ${name}`);
    }
  }

  /** See `InterventionListener`. A return to an earlier moment undoes interventions on purpose. */
  afterIntervention(actual: EntityReplica, address: Address, action: string): void {
    const tracked = this.#options.releases && this.#track(actual, address);
    if (tracked) addDoubt(tracked, `an operator has ${action}`);
  }

  /** Drops the copy of an erased entity, so that no report or plan has its data. */
  afterErasure(actual: EntityReplica, address: Address): void {
    this.#derived?.noteChange(actual, address);
    if (this.machines.has(address.machine) && this.#forget(actual, address)) this.#track(actual, address);
  }

  /** Repeats the last change if it was not a command. Must be called after each entry. */
  flush(actual: EntityReplica): void {
    this.#derived?.update();
    const change = this.#change;
    if (!change) return;
    const address = { machine: change.machine.id, key: change.machine.key };
    const tracked = this.#find(address);
    if (!tracked) {
      this.#change = undefined;
      return this.#link(actual, address, listEffects(change.command));
    }
    const effects = this.#takeChange(tracked);
    const { command } = change;
    if (!this.#options.releases) return;
    const { cause, index, session } = command;
    const sessions = findHeader(this.#shadow.replica, tracked)?.sessions;
    const isSessionEnd = cause === 'session-end' && session !== undefined;
    const isUnknown = isSessionEnd && sessions?.includes(session) === false;
    const own = isUnknown ? undefined : this.#shadow.repeat(command);
    const place = { index, command: { name: command.method, args: [] } };
    this.#compareEffects(tracked, place, effects, own);
    // Such as an operator's edit of a damaged value, which a repair must not undo unasked.
    if (own?.outcome.kind === 'error' && !isSessionEnd) {
      const succeeded = { kind: 'value', value: actual.codec.encode(undefined) } as const;
      addOutput(tracked, { kind: 'result', ...place, actual: succeeded, candidate: own.outcome });
    }
    const hasMore =
      own?.outcome.kind === 'value' && isSessionEnd && actual.codec.decode(own.outcome.value) === 'more';
    if (isSessionEnd && !hasMore) this.#shadow.forgetSession(tracked, session);
  }

  /**
   * Yields the difference of each key that a part holds, or `undefined` if it has none. A candidate with a
   * migration that the cluster has not run cannot continue afterwards.
   */
  *compare(actual: EntityReplica, keys?: ReadonlySet<string>): Iterable<KeyDifference | undefined> {
    const wanted = keys ?? this.#options.keys;
    // Linked keys are only repaired together. Without a candidate, the operator must choose them all.
    const names = wanted && this.#options.releases ? this.#links.expand(wanted) : wanted;
    for (const name of names ?? this.#tracked.keys()) {
      const tracked = this.#findCurrent(actual, name);
      if (tracked?.part === actual && holds(actual, tracked)) yield this.#compareKey(actual, tracked);
    }
  }

  #getName({ key, machine }: Address): string {
    const { name } = this.machines.get(machine)!;
    return key === undefined ? name : `${name}/${key}`;
  }

  #find(address: Address): Tracked | undefined {
    return this.machines.has(address.machine) ? this.#tracked.get(this.#getName(address)) : undefined;
  }

  /** Ignores a copy from before a removal of its machine: any release would have lost that data. */
  #findCurrent(actual: EntityReplica, name: string): Tracked | undefined {
    const tracked = this.#tracked.get(name);
    if (!tracked || !this.#options.releases) return tracked;
    return tracked.removalCount === countRemovals(actual, tracked.machine) ? tracked : undefined;
  }

  /** Copies a key at its first use. Returns `undefined` for a key that is not followed. */
  #track(actual: EntityReplica, address: Address): Tracked | undefined {
    const { key, machine } = address;
    if (!this.machines.has(machine) || !holds(actual, address)) return undefined;
    this.#shadow.adoptSettings(actual);
    const name = this.#getName(address);
    const known = this.#findCurrent(actual, name);
    if (known || !this.#isSelected(actual, address) || !isValidKey(key)) return known;
    this.#assertNotOlder(actual, machine);
    if (key === undefined || !this.#isMirrored(actual, machine)) this.#shadow.copy(actual, address);
    const tracked: Tracked = {
      machine,
      key,
      part: actual,
      exists: exists(actual, address),
      removalCount: countRemovals(actual, machine),
      gap: undefined,
      index: 0,
      keepsTimers: false,
      outputs: [],
      outputCount: 0,
      doubts: [],
      undoneCount: 0,
    };
    this.#tracked.set(name, tracked);
    return tracked;
  }

  #needsMigration(actual: EntityReplica, machine: MachineId): boolean {
    this.#assertNotOlder(actual, machine);
    return actual.machines.activations.of(machine)!.activated.version < this.machines.get(machine)!.version;
  }

  #assertNotOlder(actual: EntityReplica, machine: MachineId): void {
    const { name, version } = this.machines.get(machine)!;
    const { activated, release } = actual.machines.activations.of(machine)!;
    if (activated.version <= version) return;
    const problem = `release ${release} of ${name} has a migration that the candidate lacks`;
    throw new DecoraftError('SchemaMismatch', `${problem}; correct the source, and use --candidate ${name}`);
  }

  #takeChange(tracked: Tracked): Omit<Output, 'outcome'> {
    const change = this.#change!;
    const effects = listEffects(change.command);
    this.#change = undefined;
    tracked.exists = !change.isDestroyed;
    this.#link(tracked.part, tracked, effects);
    if (this.#options.releases) return effects;
    tracked.undoneCount += 1;
    tracked.keepsTimers ||= effects.messages.length > 0;
    return effects;
  }

  /** Returns the arguments of the copy's counterpart of the running timer; `undefined` if it has none. */
  #takeTimer({ messages }: EntityReplica, tracked: Tracked): Uint8Array | undefined {
    const { args, operation, timeMs, timer } = messages.running!;
    return this.#shadow.takeTimer(tracked, { id: timer!, dueMs: timeMs, operation, args })?.args;
  }

  /**
   * Fires the due timers that only the candidate has scheduled. The others fire when they did in the cluster.
   */
  #fireOwnTimers(actual: EntityReplica, tracked: Tracked): void {
    const shadow = this.#shadow;
    const { commands, time, visibleIndex: index } = actual;
    for (let count = 1; count <= MAX_TIMERS_IN_A_ROW; count++) {
      const due = shadow.listDue(tracked, time);
      if (due.length === 0) return;
      const [timer] = subtract(due, listTimers(actual, tracked), (one) => `${one.dueMs} ${one.operation}`);
      if (!timer) return;
      shadow.takeTimer(tracked, timer);
      const call = { ...timer, machine: tracked.machine };
      const output = shadow.run(call, {
        ...commands.entry,
        indexOffset: actual.indexOffset.value,
        semantics: actual.semantics,
        time: timer.dueMs,
        // No command of the entry has such an ordinal, so the timer gets random numbers of its own.
        ordinal: 2 ** 31 + shadow.replica.calls.commandCount++,
        cause: 'timer',
        session: undefined,
        principal: timer.principal,
      });
      this.#compareEffects(
        tracked,
        { index, command: describeCall(shadow.replica, call) },
        NO_EFFECTS,
        output,
      );
    }
    const problem = `the candidate fires more than ${MAX_TIMERS_IN_A_ROW} timers of ${this.#getName(tracked)} in a row`;
    throw new DecoraftError('ResourceExhausted', `${problem}; end that loop, or choose a later --from`);
  }

  #compareEffects(
    tracked: Tracked,
    place: Pick<OutputDifference, 'command' | 'index'>,
    actualEffects: Omit<Output, 'outcome'>,
    ownEffects = NO_EFFECTS,
  ): void {
    const sent = actualEffects.messages;
    const own = ownEffects.messages;
    this.#link(tracked.part, tracked, ownEffects);
    if (sent.length + own.length === 0) return;
    const actual = subtract(sent, own, identifyMessage).map((one) => describeCall(tracked.part, one));
    const candidate = subtract(own, sent, identifyMessage).map((one) =>
      describeCall(this.#shadow.replica, one),
    );
    if (actual.length + candidate.length === 0) return;
    // A timer of the candidate may be about to send a message that the cluster has already sent.
    tracked.keepsTimers = true;
    for (const address of [...actualEffects.nested, ...ownEffects.nested]) {
      const other = this.#find(address);
      if (other) other.keepsTimers = true;
    }
    addOutput(tracked, { kind: 'messages', ...place, actual, candidate });
  }

  #compareKey(actual: EntityReplica, tracked: Tracked): KeyDifference | undefined {
    const shadow = this.#shadow;
    const { key, machine, outputCount, outputs, undoneCount } = tracked;
    const candidate = this.machines.get(machine)!;
    const { sessions = [], timers: storedTimers = [] } = findHeader(actual, tracked) ?? {};
    shadow.adoptSettings(actual);
    shadow.endSessions(tracked, actual.time, (id) => !sessions.includes(id) && !actual.sessions.get(id));
    const after = shadow.read(tracked);
    const header = findHeader(shadow.replica, tracked);
    const ownTimers = listTimers(shadow.replica, tracked);
    const actualTimers = listTimers(actual, tracked);
    const before = this.#readActual(actual, tracked);
    const changed = findChangedFields(before, after, candidate);
    const timers = {
      actual: describeTimers(actual, machine, subtract(actualTimers, ownTimers, identifyTimer)),
      candidate: describeTimers(shadow.replica, machine, subtract(ownTimers, actualTimers, identifyTimer)),
    };
    const hasOtherTimers = timers.actual.length + timers.candidate.length > 0;
    const hasOtherFields = Object.keys({ ...changed.before, ...changed.after }).length > 0;
    const hasOtherState = hasOtherFields || before.kind !== after.kind || after.kind === 'failed';
    if (!hasOtherState && !hasOtherTimers && outputCount === 0) return undefined;
    // A timer that waits in a mailbox would exist twice if it also returned to the record.
    const hasWaitingTimers = actual.messages.state.mailboxes.findTimers(tracked) !== undefined;
    const keepsTimers = after.kind === 'present' && (tracked.keepsTimers || hasWaitingTimers);
    const linked = this.#links.list(this.#getName(tracked));
    const getRemedy = (): Remedy => {
      if (!hasOtherState && (keepsTimers || !hasOtherTimers)) return { kind: 'none' };
      if (key === undefined || !header) return { kind: 'impossible', reason: SINGLE };
      const reason = tracked.gap ?? this.#findUnselectedLinks(linked) ?? this.#findMovedLink(actual, linked);
      if (reason !== undefined) return { kind: 'impossible', reason };
      const target = { ...header, timers: keepsTimers ? storedTimers : withOwners(ownTimers, actualTimers) };
      return findRemedy({
        actual,
        candidate,
        key,
        before,
        after,
        changed,
        header: target,
        sinceMs: this.#sinceMs,
      });
    };
    const state = { actual: toState(before, changed.before), candidate: toState(after, changed.after) };
    const remedy = getRemedy();
    return {
      machine: candidate.name,
      key,
      state,
      timers,
      keepsTimers,
      outputs,
      outputCount,
      doubts: tracked.doubts,
      undoneCount,
      remedy,
      linkedSet: linked.length > 1 ? linked[0] : undefined,
    };
  }

  /** A return to an earlier moment must not undo half of a transaction. */
  #findUnselectedLinks(linked: readonly string[]): string | undefined {
    const { keys, releases } = this.#options;
    const missing = releases || !keys ? [] : linked.filter((name) => !keys.has(name));
    if (missing.length === 0) return undefined;
    const more = missing.length > MAX_NAMED_KEYS ? ` and ${missing.length - MAX_NAMED_KEYS} more` : '';
    return `transactions have changed it together with ${missing.slice(0, MAX_NAMED_KEYS).join(', ')}${more}; add those to --keys`;
  }

  /** Keys of different partitions may have been linked before their classes declared partitions. */
  #findMovedLink(actual: EntityReplica, linked: readonly string[]): string | undefined {
    if (!actual.features.ownership.hasNeighbours) return undefined;
    const moved = linked.find((name) => {
      const other = this.#tracked.get(name);
      return other && !holds(actual, other);
    });
    return moved && `a split has separated it from the linked key ${moved}; correct both with commands`;
  }

  /** States of two versions cannot be compared, so the candidate first migrates that of the cluster. */
  #readActual(actual: EntityReplica, address: Address): Image {
    if (!this.#needsMigration(actual, address.machine)) return readImage(actual, address);
    this.#shadow.copy(actual, address);
    return this.#shadow.read(address);
  }
}

const SINGLE =
  'it is a single machine; correct it with a command, through `decoraft call` or `decoraft call --internal`';
const GAP = 'the source lacks its first changes after a split; correct it with a command';

const UNMIRRORED =
  'a transaction has changed it before the replay could copy its machine; choose another --from';

/** Calls `visit` for each key of a machine, and yields after each page of them. */
function* visitAll(
  actual: EntityReplica,
  machine: MachineId,
  visit: (address: Address) => void,
): Generator<void> {
  const { keys } = actual.machines.getInstances(machine);
  if (!keys) {
    visit({ machine, key: undefined });
    return;
  }
  for (let page = keys.listKeys('', ''); page.length > 0; page = keys.listKeys('', page.at(-1)!)) {
    for (const key of page) visit({ machine, key });
    yield;
  }
}

function holds({ features, machines }: EntityReplica, { key, machine }: Address): boolean {
  const { ownership } = features;
  return (
    ownership.isReady &&
    !!machines.activations.of(machine) &&
    (key === undefined || ownership.holds(machine, key))
  );
}

function countRemovals({ machines }: EntityReplica, machine: MachineId): number {
  return machines.removals.get(machine)?.count ?? 0;
}

function exists({ machines }: EntityReplica, { key, machine }: Address): boolean {
  return machines.getInstances(machine).keys?.exists(key) !== false;
}

/**
 * The backup of a new part may begin after its first commands. Its indexes are far above those of its parent.
 */
function moveTo(child: EntityReplica, tracked: Tracked): void {
  const { changedAt = 0 } = findHeader(child, tracked) ?? {};
  if (changedAt > tracked.part.appliedIndex || exists(child, tracked) !== tracked.exists) tracked.gap = GAP;
  tracked.part = child;
}

function isValidKey(key: string | undefined): boolean {
  try {
    if (key !== undefined) checkEntityKey('', key);
    return true;
  } catch {
    return false;
  }
}

/**
 * A failed message or timer is a dead letter. An operator may still retry it, so the candidate must not run
 * it too.
 */
function mayDependOnCode({ cause }: CommandPosition, code: string): boolean {
  return cause === 'client' && ERRORS_OF_CODE.has(code);
}

/** Like replicas, compares errors only by their codes. */
function isSameOutcome(one: Outcome, other: Outcome): boolean {
  if (one.kind === 'value') return other.kind === 'value' && areEqualBytes(one.value, other.value);
  return other.kind === 'error' && one.code === other.code;
}

function addDoubt(tracked: Tracked, description: string): void {
  tracked.doubts = [...tracked.doubts, { index: tracked.part.visibleIndex, description }].slice(-MAX_OUTPUTS);
}

/** Records that the running timer has failed, and has no counterpart in the copy. */
function addStrayTimer(tracked: Tracked, { name }: DescribedCall): void {
  tracked.strayTimers ??= new Set();
  tracked.strayTimers.add(identifyLetter(tracked.part));
  addDoubt(
    tracked,
    `the timer ${name} has failed, and the candidate has none at that time; a retry after a repair may repeat its work`,
  );
}

/** Identifies the running timer or message. The retry of a failed timer has the same result. */
function identifyLetter({ messages }: EntityReplica): string {
  const letter = messages.running!;
  return `${letter.sender} ${letter.timeMs} ${identifyMessage(letter)}`;
}

function addOutput(tracked: Tracked, output: OutputDifference): void {
  tracked.outputCount += 1;
  if (tracked.outputs.length < MAX_OUTPUTS) tracked.outputs.push(output);
}

/** Returns `undefined` for an invalid call. */
function findCall({ codec, machines }: EntityReplica, call: Call): DescribedCall | undefined {
  const table = machines.findTable(call.machine);
  const operation = table?.operations.get(call.operation);
  if (!table || !operation) return undefined;
  try {
    const args = decodeCall('cmd', table, call, { codec, ignoresContract: true });
    return { name: `${table.name}.${operation.name}`, args };
  } catch {
    return undefined;
  }
}

function describeCall(replica: EntityReplica, call: Call): DescribedCall {
  return findCall(replica, call) ?? { name: `#${call.machine}.#${call.operation}`, args: [] };
}

function describeTimers(replica: EntityReplica, machine: MachineId, timers: readonly EntityTimer[]) {
  return timers.map((timer) => ({ ...describeCall(replica, { ...timer, machine }), dueMs: timer.dueMs }));
}

function identifyMessage({ args, machine, operation }: Call): string {
  return `${machine} ${operation} ${bytesToKey(args)}`;
}

function identifyTimer({ args, dueMs, operation }: EntityTimer): string {
  return `${dueMs} ${operation} ${bytesToKey(args)}`;
}

/** The candidate runs without quotas. A timer that the cluster has too continues to count for its user. */
function withOwners(own: readonly EntityTimer[], actual: readonly EntityTimer[]): readonly EntityTimer[] {
  return own.map((timer) => {
    const same = actual.find(
      (one) => isSameTimer(one, timer) && getActor(one.principal) === getActor(timer.principal),
    );
    return { ...(same ?? timer), id: timer.id };
  });
}

function toState(image: Image, changed: object): object | string | undefined {
  if (image.kind === 'failed') return image.reason;
  return image.kind === 'present' ? changed : undefined;
}
