import {
  type CheckAccess,
  DecoraftError,
  getErrorMessage,
  type Principal,
  toPrincipal,
} from '../base/index.js';
import {
  checkArguments,
  encodeProposal,
  encodeTimestampedProposal,
  type IndexPage,
  type IndexRange,
  isIndex,
  LIST_KEYS,
  type MachineId,
  mergePages,
  type PartPage,
  type Operation,
  type OperationId,
  type OperationTable,
  type Outcome,
  type Proposal,
  type SessionId,
} from '../protocol/index.js';
import { decodeValue, encodeValue } from '../rpc/index.js';
import { AuthenticatedCaller } from '../rpc/server/index.js';
import {
  type EventSource,
  type Entities,
  getEntityOptions,
  getOperations,
  type NondeterministicCommand,
  Replica,
  selectEvent,
  type StateMachine,
} from '../state-machine/index.js';

export interface TestMachineOptions {
  /** Log time at the start, in milliseconds since 1970, above 0. 2030-01-01T00:00:00Z by default. */
  readonly timeMs?: number;
  /** The first value of {@link TestMachineControls.$principal}. */
  readonly principal?: Principal;
  /**
   * The name under which the machine is registered, for messages to itself. The name of its class by default.
   */
  readonly name?: string;
  /** Further machines by name, which receive its messages at {@link TestMachineControls.$advance}. */
  readonly receivers?: Readonly<Record<string, StateMachine>>;
}

/**
 * Controls the time and the caller of a {@link TestMachine}. The `$` separates these names from its
 * operations.
 */
export interface TestMachineControls {
  /** The `context.time` of the next command, in milliseconds since 1970. Only {@link $advance} changes it. */
  readonly $time: number;
  /**
   * The `context.session` of the next command. One is open from the start; assign another to act as another
   * client.
   */
  $session: SessionId;
  /**
   * The caller of the next operations, which throw `PermissionDenied` unless roles and `access` allow it. Assigning it
   * also selects a session of that principal. By default `undefined`: as on a node without authentication, no
   * role is checked.
   */
  $principal: Principal | undefined;
  /**
   * Advances the time by `durationMs`, at least 0, and fires each timer at its due time.
   *
   * @throws DecoraftError `CommandRejected` if a timer's command throws: the time stops there.
   *   `InvalidArgument` if timers schedule each other endlessly without a delay.
   */
  $advance(durationMs: number): void;
  /** Opens another session, to assign to {@link $session}. Sessions never time out here. */
  $openSession(): SessionId;
  /**
   * Ends a session and runs the machine's `sessionEnded()`. Its later commands throw `SessionExpired`.
   *
   * @throws DecoraftError `CommandRejected` if `sessionEnded()` throws.
   */
  $endSession(session: SessionId): void;
}

type AnyFunction = (...args: never[]) => unknown;

/**
 * A machine under test. Commands and queries keep their signatures. An event takes its parameters and returns
 * all values notified for them so far. Methods without a decorator do not exist at run time.
 */
export type TestMachine<Machine extends StateMachine> = TestMachineControls & TestOperations<Machine>;

/** Entities under test. `get` returns the operations of one, like those of a {@link TestMachine}. */
export interface TestEntities<Machine extends StateMachine> extends TestMachineControls {
  get(key: string): TestOperations<Machine>;
  /** Returns the first 1,000 keys of the existing entities, sorted. */
  keys(): string[];
}

/** The indexes of entities under test. Types cannot tell them from other methods that return a `key`. */
type TestIndexes<Machine> = {
  readonly [
    Name in keyof Machine as Machine[Name] extends IndexMethod ? Name : never
  ]: Machine[Name] extends IndexMethod
    ? (range: IndexRange<ReturnType<Machine[Name]>>) => IndexPage<ReturnType<Machine[Name]>>
    : never;
};

type IndexMethod = () => { readonly key: unknown } | undefined;

type TestOperations<Machine extends StateMachine> = {
  readonly [
    Name in Exclude<keyof Machine, keyof StateMachine> as Machine[Name] extends AnyFunction ? Name : never
  ]: TestOperation<Machine[Name]>;
};

/** A method that returns `never` matches every event, so it is checked first. */
type TestOperation<Member> = Member extends (...args: never[]) => never
  ? Member
  : Member extends EventSource<infer Parameters, infer Value>
    ? (...parameters: Parameters) => Value[]
    : Member;

const DEFAULT_TIME_MS = Date.UTC(2030, 0, 1);
/** Enough for 500,000 timers that are due together. */
const MAX_ENTRIES_AT_ONE_TIME = 1_000;

/**
 * Runs a machine synchronously, without a cluster, on the code that applies a node's log. Arguments are
 * checked and pass their `input` schemas, values are copied, and errors are those that a client receives, so
 * generated error guards work.
 *
 * The development checks of a node are always on. A query that changes the state throws. Commands run a
 * second time on a copy; after a difference, that command and all later ones throw `Internal`. Large states
 * are only compared for some commands, and states above 1 MB for none.
 *
 * Only the given class runs, from its initial state. To test a migration, call its `migrate()` with an old
 * state, or see `SimulationOptions.deployments`.
 *
 * @param machine A new instance of a class imported from the generated `operations.ts`, or `entities` of it.
 * @throws DecoraftError `InvalidArgument` if a node would refuse the machine, or `timeMs` is invalid.
 * @example
 * ```ts
 * const leases = testMachine(new Leases());
 * leases.acquire('printer', 'Ada', 30_000);
 * leases.$advance(30_000);
 * expect(leases.onExpired('printer')).toEqual([{ holder: 'Ada', fence: 1 }]);
 * ```
 */
export function testMachine<Machine extends StateMachine>(
  machine: Entities<Machine>,
  options?: TestMachineOptions,
): TestEntities<Machine> & TestIndexes<Machine>;
export function testMachine<Machine extends StateMachine>(
  machine: Machine,
  options?: TestMachineOptions,
): TestMachine<Machine>;
export function testMachine(
  machine: StateMachine,
  { timeMs = DEFAULT_TIME_MS, ...options }: TestMachineOptions = {},
): TestMachineControls {
  if (!Number.isFinite(timeMs) || timeMs <= 0) {
    throw new DecoraftError('InvalidArgument', `testMachine: timeMs must be a number above 0, got ${timeMs}`);
  }
  return new MachineDriver(machine, timeMs, options);
}

/** Writes the entries that a leader would, and applies each at once. Defines a method per operation. */
class MachineDriver implements TestMachineControls {
  $session: SessionId;
  readonly #replica: Replica;
  readonly #table: OperationTable;
  readonly #id: MachineId;
  /** Encoded values by subscription key. */
  readonly #events = new Map<string, Uint8Array[]>();
  #timeMs: number;
  #principal: Principal | undefined;
  /** The last session of each principal ID. */
  readonly #sessions = new Map<string | undefined, SessionId>();
  /** Never cleared, so that a test that expects another error does not hide it. */
  #defect: DecoraftError | undefined;

  constructor(machine: StateMachine, timeMs: number, options: TestMachineOptions) {
    const { name = getOperations(machine).machine, principal, receivers = {} } = options;
    this.#timeMs = timeMs;
    this.#replica = new Replica(
      { encode: encodeValue, decode: decodeValue },
      {
        verifyQueries: true,
        onNondeterminism: (differed) => (this.#defect ??= toNondeterminismError(differed)),
      },
    );
    this.#replica.register(name, machine);
    for (const entry of Object.entries(receivers)) this.#replica.register(...entry);
    const { id, table } = [...this.#replica.machines.registered()][0]!;
    this.#id = id;
    this.#table = { ...table, machine: name };
    this.#recordEvents();
    this.#apply(this.#replica.upgrades.createFirstProposal());
    this.#principal = principal && toPrincipal(principal);
    this.$session = this.$openSession();
    const methods = getEntityOptions(machine)
      ? {
          get: (key: string) => this.#createMethods([key]),
          keys: () => this.#call(LIST_KEYS, ['', '']),
          ...this.#createIndexes(),
        }
      : this.#createMethods([]);
    for (const [method, value] of Object.entries(methods)) Object.defineProperty(this, method, { value });
  }

  /** @param leading The key of an entity. */
  #createMethods(leading: readonly string[]): object {
    const bind =
      (operation: Operation) =>
      (...args: unknown[]) =>
        this.#call(operation, [...leading, ...args]);
    return Object.fromEntries(this.#table.operations.map((operation) => [operation.name, bind(operation)]));
  }

  #createIndexes(): object {
    const bind = (index: Operation) => (range: IndexRange) =>
      mergePages([this.#call(index, [range]) as PartPage], range, decodeValue);
    return Object.fromEntries(
      this.#table.operations.filter(isIndex).map((index) => [index.name, bind(index)]),
    );
  }

  get $principal(): Principal | undefined {
    return this.#principal;
  }

  set $principal(principal: Principal | undefined) {
    this.#sessions.set(this.#principal?.id, this.$session);
    this.#principal = principal && toPrincipal(principal);
    this.$session = this.#sessions.get(principal?.id) ?? this.$openSession();
  }

  get #checkAccess(): CheckAccess | undefined {
    if (!this.#principal) return undefined;
    const identity = { principal: this.#principal, node: undefined, expiresAtMs: Infinity };
    const caller = new AuthenticatedCaller(identity, { rules: {}, log: () => undefined });
    return (...permission) => caller.checkAccess(...permission);
  }

  get $time(): number {
    return this.#timeMs;
  }

  $advance(durationMs: number): void {
    if (!Number.isFinite(durationMs) || durationMs < 0) {
      throw new DecoraftError(
        'InvalidArgument',
        `$advance: durationMs must be a number of at least 0, got ${durationMs}`,
      );
    }
    const untilMs = this.#timeMs + durationMs;
    while (this.#replica.nextDueMs <= untilMs) {
      this.#timeMs = Math.max(this.#timeMs, this.#replica.nextDueMs);
      this.#runDueWork();
    }
    this.#timeMs = untilMs;
  }

  $openSession(): SessionId {
    this.#apply({ kind: 'open-session', timeoutMs: 60_000 });
    return this.#replica.appliedIndex as SessionId;
  }

  $endSession(session: SessionId): void {
    this.#apply({ kind: 'expire-sessions', sessions: [session] });
    this.#runDueWork();
  }

  #runDueWork(): void {
    for (let count = 0; this.#replica.nextDueMs <= this.#timeMs; count++) {
      if (count === MAX_ENTRIES_AT_ONE_TIME) {
        throw new DecoraftError(
          'InvalidArgument',
          `${this.#table.machine} still has due work after ${count} entries at the same time; ` +
            "give repeating timers a delay above 0, and let sessionEnded() stop returning 'more'",
        );
      }
      this.#apply({ kind: 'advance-time' });
    }
  }

  #call(operation: Operation, args: readonly unknown[]): unknown {
    const replica = this.#replica;
    const { machine, types } = this.#table;
    if (operation.kind === 'sub') {
      const key = selectEvent(replica.machines.registered(), {
        machine,
        event: operation.name,
        parameters: args,
      });
      if (this.#checkAccess) replica.checker.checkSubscription(key, this.#checkAccess);
      return (this.#events.get(key) ?? []).map((value) => decodeValue(value));
    }
    const declared = checkArguments(operation, types, args, `${machine}.${operation.name}`);
    const call = { machine: this.#id, operation: operation.id as OperationId, args: encodeValue(declared) };
    if (operation.kind === 'qry') return unwrap(replica.query(call, this.#checkAccess));
    const acknowledged = replica.sessions.get(this.$session)?.lastApplied ?? 0;
    const origin = { session: this.$session, sequence: acknowledged + 1, acknowledged };
    return this.#apply({ kind: 'command', origin, calls: [call] });
  }

  #apply(proposal: Proposal): unknown {
    const replica = this.#replica;
    const checked = replica.checker.checkProposal(proposal, this.#checkAccess);
    const data = encodeTimestampedProposal(this.#timeMs, encodeProposal(checked), this.#principal);
    const { effects = [], outcome } = replica.apply({ index: replica.appliedIndex + 1, term: 1, data });
    if (this.#defect) throw this.#defect;
    // A node only logs the errors of timers and hooks.
    for (const effect of effects) if ('code' in effect) throw new DecoraftError(effect.code, effect.message);
    return unwrap(outcome);
  }

  #recordEvents(): void {
    this.#replica.subscriptions.localListener = {
      isObserved: () => true,
      take: (key, _position, value) => {
        const values = this.#events.get(key) ?? [];
        values.push(value);
        this.#events.set(key, values);
      },
      lost: (_machine, operation, cause) => {
        const { machine, operations } = this.#table;
        const where = `${machine}.${operations.find(({ id }) => id === operation)?.name}`;
        const message = `${where} was notified with a value that cannot be sent: ${getErrorMessage(cause)}`;
        this.#defect ??= new DecoraftError('InvalidArgument', message, { cause });
      },
      skipped: () => undefined,
    };
  }
}

function unwrap(outcome: Outcome): unknown {
  const bytes = outcome.kind === 'value' ? outcome.value : outcome.data;
  const value = bytes.length === 0 ? undefined : decodeValue(bytes);
  if (outcome.kind === 'value') return value;
  throw new DecoraftError(outcome.code, outcome.message, { data: value });
}

function toNondeterminismError(differed: NondeterministicCommand): DecoraftError {
  const { command, first, machine, path, second, what } = differed;
  const message =
    what === 'rollback'
      ? `${machine}.${command} threw but changed ${machine}${path} from ${second} to ${first}; keep all state in its fields`
      : `${machine}.${command} is not deterministic: ${what}${path} was ${first}, and ${second} in a second run; ` +
        'use only arguments, fields and this.context';
  return new DecoraftError('Internal', message, { data: differed });
}
