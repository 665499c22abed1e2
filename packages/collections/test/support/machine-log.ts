import { isDeepStrictEqual } from 'node:util';
import { concatBytes, stableHash } from 'decoraft/internal/base';
import {
  encodeOperationTable,
  encodeProposal,
  encodeTimestampedProposal,
  getOpenedSession,
  machineId,
  type OperationId,
  type Outcome,
  type Proposal,
  type SessionId,
  type SubscriptionId,
} from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { type Applied, CacheBudget, Replica, type StateMachine } from 'decoraft/internal/state-machine';

const NAME = 'machine';
/** Two snapshots of a larger state at every entry would take too long. */
const MAX_CHECKED_BYTES = 30_000;

/** The error of a rejected command or query. */
export class Refused extends Error {
  constructor(
    readonly code: string,
    message: string,
    /** Data of the error thrown by the machine. */
    readonly data: unknown,
  ) {
    super(`${code}: ${message}`);
  }
}

/**
 * A log that applies each entry at once to several replicas of one machine, without a cluster. Models are
 * compared with it command by command. It checks that all replicas produce the same results.
 */
export class MachineLog {
  /** How often a replica has paused within an entry. All except the first pause wherever they can. */
  pauses = 0;
  readonly #make: () => StateMachine;
  readonly #replicas: Replica[] = [];
  #machine!: StateMachine;
  /** Events that each replica published since the last call of takeNotifications(). */
  readonly #notifications = new WeakMap<Replica, unknown[]>();
  readonly #sequences = new Map<SessionId, number>();
  #index = 0;
  #joinCount = 0;
  #snapshotBytes = 0;
  #timeMs = 1_000_000;

  /**
   * @param make Creates the machine of a replica. Two replicas exist from the start.
   * @param version The version to start with; by default that of the class.
   * @param makeOld Creates the machine of that version, if it has another class.
   */
  constructor(make: () => StateMachine, version?: number, makeOld = make) {
    this.#make = make;
    this.join();
    this.join();
    this.activate(version, makeOld);
  }

  /** Switches to a version of the machine; by default to that of the class. */
  activate(version?: number, make = this.#make): void {
    const build = new Replica({ encode: encodeValue, decode: decodeValue });
    build.register(NAME, make());
    const machines = Array.from(build.machines.registered(), (machine) => ({
      machine: machine.id,
      name: machine.name,
      version: version ?? machine.version,
      table: encodeOperationTable(machine.table),
    }));
    this.#append({ kind: 'agree-machines', onlyFirst: false, machines });
  }

  /** Index of the last entry. */
  get index(): number {
    return this.#index;
  }

  /** Time of the last and the next entry. */
  get timeMs(): number {
    return this.#timeMs;
  }

  /** When the next entry has work of its own. */
  get nextDueMs(): number {
    return this.#first.nextDueMs;
  }

  /** Number of pending timers. */
  get timers(): number {
    return this.#first.timers.count;
  }

  /** The fields of the first replica's machine, as plain data. */
  get state(): unknown {
    const fields = Object.entries(this.#machine).filter(([, value]) => typeof value !== 'function');
    return structuredClone(Object.fromEntries(fields));
  }

  get #first(): Replica {
    const [first] = this.#replicas;
    if (!first) throw new Error('there is no replica');
    return first;
  }

  /**
   * Adds a replica restored from a snapshot of the first. Above four, removes the oldest except the first.
   */
  join(): void {
    // The replicas take turns with a cache for all entities and rows, and one for none.
    const cache = new CacheBudget(this.#joinCount++ % 2 === 0 ? undefined : 0);
    const replica = new Replica({ encode: encodeValue, decode: decodeValue }, { cache });
    const machine = this.#make();
    replica.register(NAME, machine);
    const [first] = this.#replicas;
    if (first) replica.restore(first.snapshot());
    else this.#machine = machine;
    this.#listen(replica);
    this.#replicas.push(replica);
    if (this.#replicas.length > 4) this.#replicas.splice(1, 1);
  }

  #listen(replica: Replica): void {
    const notifications = [...(this.#notifications.get(this.#replicas[0] ?? replica) ?? [])];
    this.#notifications.set(replica, notifications);
    replica.subscriptions.localListener = {
      isObserved: () => true,
      take: (_key, _position, value) => void notifications.push(decodeValue(value)),
      lost: (_machine, _operation, thrown) => {
        throw thrown;
      },
      skipped: () => undefined,
    };
  }

  /** Advances the time of later entries. Timers that are due fire with the next entry. */
  wait(durationMs: number): void {
    this.#timeMs += durationMs;
  }

  /** Advances the time with an entry, so that due timers fire. */
  pass(durationMs: number): void {
    this.wait(durationMs);
    this.#append({ kind: 'advance-time' });
  }

  open(): SessionId {
    const session = getOpenedSession(this.#append({ kind: 'open-session', timeoutMs: 5_000 }), decodeValue);
    this.#sequences.set(session, 0);
    return session;
  }

  end(...sessions: readonly SessionId[]): void {
    this.#append({ kind: 'expire-sessions', sessions });
  }

  /** @throws Refused */
  command(session: SessionId, name: string, ...args: readonly unknown[]): unknown {
    this.#first.checker.admit('cmd', createCall(name, args), undefined);
    return getValue(
      this.#append({ kind: 'command', origin: this.#origin(session), calls: [createCall(name, args)] })
        .outcome,
    );
  }

  /** @throws Refused */
  query(name: string, ...args: readonly unknown[]): unknown {
    const request = createCall(name, args);
    const [first, ...others] = this.#replicas.map((replica) => getValue(replica.query(request)));
    for (const other of others)
      assertEqual(other, first, `two replicas return different results for ${name}`);
    return first;
  }

  subscribe(session: SessionId, name: string, ...parameters: readonly unknown[]): SubscriptionId {
    const proposal = {
      kind: 'subscribe',
      origin: this.#origin(session),
      ...createCall(name, parameters),
    } as const;
    const { index, outcome } = this.#append(proposal);
    getValue(outcome);
    return index as SubscriptionId;
  }

  /** Returns all events published since the last call, for any subscription. */
  takeNotifications(): readonly unknown[] {
    const [first, ...others] = this.#replicas.map((replica) => this.#notifications.get(replica)?.splice(0));
    for (const other of others) assertEqual(other, first, 'two replicas published different events');
    return first ?? [];
  }

  /** All events delivered to a subscription so far. */
  received(subscription: SubscriptionId): readonly unknown[] {
    const [first, ...others] = this.#replicas.map((replica) =>
      replica.subscriptions.get(subscription)?.pending.map(({ value }) => decodeValue(value)),
    );
    for (const other of others) assertEqual(other, first, 'two replicas published different events');
    return first ?? [];
  }

  /** @throws Error if replicas have different states. */
  assertAgreement(): void {
    const hashes = this.#replicas.map((replica) => replica.stateHash());
    assertEqual(new Set(hashes).size, 1, 'the replicas are in different states');
  }

  #origin(session: SessionId) {
    const sequence = (this.#sequences.get(session) ?? 0) + 1;
    this.#sequences.set(session, sequence);
    // Like a client that awaits each reply.
    return { session, sequence, acknowledged: sequence - 1 };
  }

  /** Applies an entry to the first replica while a snapshot is open, which must not show the entry. */
  #applyDuringSnapshot(entry: Parameters<Replica['apply']>[0]): Applied {
    const replica = this.#first;
    if (this.#snapshotBytes > MAX_CHECKED_BYTES) return replica.apply(entry);
    const [before, view] = [replica.snapshot(), replica.view()];
    const applied = replica.apply(entry);
    this.#snapshotBytes = before.length;
    assertEqual(concatBytes([...view.chunksNow()]), before, 'an entry has changed an open snapshot');
    return applied;
  }

  #applyWithPauses(replica: Replica, entry: Parameters<Replica['apply']>[0]): Applied {
    for (; ; this.pauses++) {
      const applied = replica.apply(entry, () => true);
      if (applied) return applied;
    }
  }

  #append(proposal: Proposal): Applied {
    this.#index += 1;
    const data = encodeTimestampedProposal(this.#timeMs, encodeProposal(proposal));
    const entry = { index: this.#index, term: 1, data };
    const applied = this.#applyDuringSnapshot(entry);
    for (const other of this.#replicas.slice(1)) {
      assertEqual(
        this.#applyWithPauses(other, entry),
        applied,
        'two replicas returned different results for an entry',
      );
    }
    for (const effect of applied.effects ?? []) {
      if (effect.kind === 'machine-agreed') continue;
      throw new Error(`a timer or sessionEnded() failed: ${JSON.stringify(effect)}`);
    }
    return applied;
  }
}

function createCall(name: string, args: readonly unknown[]) {
  return {
    machine: machineId(NAME),
    operation: stableHash(name) as OperationId,
    args: encodeValue(args),
  };
}

function getValue(outcome: Outcome): unknown {
  if (outcome.kind === 'value') return outcome.value.length === 0 ? undefined : decodeValue(outcome.value);
  const data = outcome.data.length === 0 ? undefined : decodeValue(outcome.data);
  throw new Refused(outcome.code, outcome.message, data);
}

function assertEqual(actual: unknown, expected: unknown, what: string): void {
  if (!isDeepStrictEqual(actual, expected)) throw new Error(what);
}
