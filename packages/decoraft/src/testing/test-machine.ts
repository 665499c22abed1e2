import {
  type CheckAccess,
  createInstances,
  DecoraftError,
  getErrorMessage,
  type InstancesOrFactories,
  prependFrames,
  type Principal,
  toPrincipal,
} from '../toolkit/base/index.js';
import { FEATURE_STATES, LEADER_WORK } from '../node/index.js';
import {
  checkArguments,
  encodeProposal,
  encodeTimestampedProposal,
  checkIndexRange,
  isIndex,
  LIST_KEYS,
  mergePages,
  toCountRange,
  type PartPage,
  type Operation,
  type OperationId,
  type Outcome,
  type Proposal,
  type SessionId,
} from '../toolkit/protocol/index.js';
import { testProject } from '../toolkit/project/index.js';
import { decodeValue, encodeValue, type Service } from '../toolkit/rpc/index.js';
import { AuthenticatedCaller, stderrLogger } from '../toolkit/rpc/server/index.js';
import type { LeaderWork } from '../toolkit/server/index.js';
import {
  type Bug,
  type EventSource,
  type Entities,
  getOperations,
  getStatedName,
  type IndexRef,
  readStack,
  type RegisteredMachine,
  Replica,
  selectEvent,
  type StateMachine,
} from '../toolkit/state-machine/index.js';

type Machines = InstancesOrFactories<StateMachine>;

/** Options of {@link testMachine}. */
export interface TestMachineOptions<Receivers extends Machines = Machines> {
  /** Log time at the start, in milliseconds since 1970, above 0. 2030-01-01T00:00:00Z by default. */
  readonly timeMs?: number;
  /** The first value of {@link TestMachineControls.$principal}. */
  readonly principal?: Principal;
  /**
   * The name under which the machine is registered, for messages and `ref`. By default the name that its class
   * states, or else the name of the class.
   */
  readonly name?: string;
  /**
   * Further machines or entities by name, for its messages and steps, such as the generated `machines`. The machine
   * under test takes the place of its own entry there. `$receivers` has their operations.
   */
  readonly receivers?: Receivers;
  /** The services that workflows call, by name. For a fake, replace methods of an instance, as `vi.spyOn` does. */
  readonly services?: InstancesOrFactories<Service>;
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
  /**
   * Like {@link $advance}, and also performs the service and query steps of workflows, with their timeouts
   * and retries. The time does not wait for real timers or I/O in a service.
   */
  $advanceAsync(durationMs?: number): Promise<void>;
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
export type TestMachine<
  Machine extends StateMachine,
  Receivers extends Machines = Machines,
> = TestMachineControls & TestOperations<Machine> & TestReceivers<Receivers>;

/** Entities under test. `get` returns the operations of one, like those of a {@link TestMachine}. */
export type TestEntities<
  Machine extends StateMachine,
  Receivers extends Machines = Machines,
> = TestMachineControls & TestKeys<Machine> & TestIndexes<Machine> & TestReceivers<Receivers>;

interface TestKeys<Machine extends StateMachine> {
  get(key: string): TestOperations<Machine>;
  /** Returns the first 1,000 keys of the existing entities, sorted. */
  keys(): string[];
}

type Created<Given> = Extract<Given extends () => infer Machine ? Machine : Given, StateMachine>;

interface TestReceivers<Receivers extends Machines> {
  /** The operations of {@link TestMachineOptions.receivers}, with the same time and caller. */
  readonly $receivers: {
    readonly [Name in keyof Receivers]: Created<Receivers[Name]> extends Entities<infer Machine>
      ? TestKeys<Machine> & TestIndexes<Machine>
      : TestOperations<Created<Receivers[Name]>>;
  };
}

/** The indexes of entities under test. Types cannot tell them from other methods that return a `key` or `keys`. */
type TestIndexes<Machine> = {
  readonly [
    Name in keyof Machine as Machine[Name] extends IndexMethod ? Name : never
  ]: Machine[Name] extends IndexMethod ? IndexRef<ReturnType<Machine[Name]>> : never;
};

type IndexMethod = () => { readonly key: unknown } | { readonly keys: readonly unknown[] } | undefined;

type TestOperations<Machine extends StateMachine> = {
  readonly [
    Name in Exclude<
      keyof Machine,
      keyof StateMachine | (Machine extends { $resume: unknown } ? 'run' : never)
    > as Machine[Name] extends AnyFunction ? Name : never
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
 * generated error guards work. After a bug such as a `TypeError`, the error's stack begins in the machine's code.
 *
 * The development checks of a node are always on. A query that changes the state throws. If a command depends on a
 * counter in a package, that command and all later ones throw `Internal`.
 *
 * As on a node, the bundle of the class runs: its release, or the draft that `decoraft generate` has written.
 * Mocks of modules and changes to the given instance do not reach it.
 *
 * Only the newest code runs, from its initial state. To test a migration, call its `migrate()` with an old
 * state, or see `SimulationOptions.deployments`.
 *
 * @param machine A new instance of a class imported from the generated `operations.ts`, or `entities` of it.
 * @throws DecoraftError `InvalidArgument` if a node would refuse the machine, or `timeMs` is invalid.
 *   `SchemaMismatch` if `decoraft generate` has not run since the last edit, or its draft is missing.
 * @example
 * ```ts
 * const leases = testMachine(new Leases());
 * leases.acquire('printer', 'Ada', 30_000);
 * leases.$advance(30_000);
 * expect(leases.onExpired('printer')).toEqual([{ holder: 'Ada', fence: 1 }]);
 * ```
 */
export function testMachine<Machine extends StateMachine, Receivers extends Machines = Machines>(
  machine: Entities<Machine>,
  options?: TestMachineOptions<Receivers>,
): TestEntities<Machine, Receivers>;
export function testMachine<Machine extends StateMachine, Receivers extends Machines = Machines>(
  machine: Machine,
  options?: TestMachineOptions<Receivers>,
): TestMachine<Machine, Receivers>;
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
  readonly $receivers: Record<string, object> = {};
  readonly #replica: Replica;
  readonly #name: string;
  readonly #leaderWork: readonly LeaderWork[];
  /** Encoded values by subscription key. */
  readonly #events = new Map<string, Uint8Array[]>();
  #timeMs: number;
  #principal: Principal | undefined;
  /** The last session of each principal ID. */
  readonly #sessions = new Map<string | undefined, SessionId>();
  /** Never cleared, so that a test that expects another error does not hide it. */
  #defect: DecoraftError | undefined;
  /** The bugs of the running call. */
  readonly #bugs: Bug[] = [];

  constructor(machine: StateMachine, timeMs: number, options: TestMachineOptions) {
    const { principal, receivers = {}, services = {} } = options;
    const className = getOperations(machine).machine;
    const name = options.name ?? getStatedName(machine.constructor) ?? className;
    this.#timeMs = timeMs;
    this.#replica = new Replica(
      { encode: encodeValue, decode: decodeValue },
      {
        project: testProject,
        features: FEATURE_STATES,
        onBug: (bug) => this.#bugs.push(bug),
      },
    );
    this.#replica.register(name, machine);
    const { [name]: _replaced, ...others } = receivers;
    for (const entry of Object.entries(createInstances(others))) this.#replica.register(...entry);
    this.#name = name;
    const group = {
      replica: this.#replica,
      services: createInstances(services),
      getTimeMs: () => this.#timeMs,
      apply: (proposal: Proposal, caller?: Principal) => this.#showBugs(() => this.#append(proposal, caller)),
    };
    this.#leaderWork = LEADER_WORK.map((Work) => new Work(group));
    this.#recordEvents();
    this.#apply(this.#replica.upgrades.createFirstProposal());
    this.#principal = principal && toPrincipal(principal);
    this.$session = this.$openSession();
    const [own] = this.#replica.machines.registered();
    for (const each of this.#replica.machines.registered())
      if (Object.hasOwn(receivers, each.name)) this.$receivers[each.name] = this.#createMembers(each);
    for (const [member, value] of Object.entries(this.#createMembers(own!)))
      Object.defineProperty(this, member, { value });
  }

  #createMembers(machine: RegisteredMachine): object {
    const { operations } = machine.table;
    const createMethods = (...leading: readonly string[]): object =>
      Object.fromEntries(
        operations.map((each) => [
          each.name,
          (...args: unknown[]) => this.#showBugs(() => this.#call(machine, each, [...leading, ...args])),
        ]),
      );
    if (!machine.hasKeys) return createMethods();
    const readPage = (index: Operation, range: unknown) => {
      checkIndexRange(range, `${machine.name}.${index.name}`);
      return mergePages(
        [this.#showBugs(() => this.#call(machine, index, [range])) as PartPage],
        range,
        decodeValue,
      );
    };
    const bindIndex = (index: Operation) =>
      Object.assign((range: unknown) => readPage(index, range), {
        count: (prefix: unknown) => readPage(index, toCountRange(prefix)).count,
      });
    return {
      get: (key: string) => createMethods(key),
      keys: () => this.#call(machine, LIST_KEYS, ['', '']),
      ...Object.fromEntries(operations.filter(isIndex).map((index) => [index.name, bindIndex(index)])),
    };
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
    const untilMs = this.#timeMs + checkDuration(durationMs);
    while (this.#replica.nextDueMs <= untilMs) {
      this.#timeMs = Math.max(this.#timeMs, this.#replica.nextDueMs);
      this.#runDueWork();
    }
    this.#timeMs = untilMs;
  }

  async $advanceAsync(durationMs = 0): Promise<void> {
    const untilMs = this.#timeMs + checkDuration(durationMs);
    for (;;) {
      for (const work of this.#leaderWork) await work.settle();
      const dueMs = Math.min(this.#replica.nextDueMs, ...this.#leaderWork.map(({ nextDueMs }) => nextDueMs));
      if (dueMs > untilMs) break;
      this.#timeMs = Math.max(this.#timeMs, dueMs);
      this.#runDueWork();
    }
    this.#timeMs = untilMs;
  }

  $openSession(): SessionId {
    const named = this.#apply({ kind: 'open-session', timeoutMs: 60_000 });
    return (named ?? this.#replica.appliedIndex) as SessionId;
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
          `${this.#name} still has due work after ${count} entries at the same time; ` +
            "give repeating timers a delay above 0, and let sessionEnded() stop returning 'more'. " +
            'For sendEach, test with fewer than 10,000 entities',
        );
      }
      this.#apply({ kind: 'advance-time' });
    }
  }

  #call(
    { id, name: machine, types }: RegisteredMachine,
    operation: Operation,
    args: readonly unknown[],
  ): unknown {
    const replica = this.#replica;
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
    const call = { machine: id, operation: operation.id as OperationId, args: encodeValue(declared) };
    if (operation.kind === 'qry') return unwrap(replica.query(call, this.#checkAccess));
    const acknowledged = replica.sessions.get(this.$session)?.lastApplied ?? 0;
    const origin = { session: this.$session, sequence: acknowledged + 1, acknowledged };
    const result = this.#apply({ kind: 'command', origin, calls: [call] });
    this.#finishRanges();
    return result;
  }

  /** A test sees the effects of `sendEach` at once, like those of `send`. */
  #finishRanges(): void {
    const { messages } = this.#replica;
    if (!messages.state.mailboxes.ranges.isEmpty) this.#runDueWork();
  }

  #apply(proposal: Proposal): unknown {
    const checked = this.#replica.checker.checkProposal(proposal, this.#checkAccess);
    return this.#showBugs(() => this.#append(checked, this.#principal));
  }

  /** Adds the stack of a bug to the error that it has caused. Logs the other bugs, such as that of a workflow. */
  #showBugs(call: () => unknown): unknown {
    let cause: Bug | undefined;
    try {
      return call();
    } catch (thrown) {
      if (!(thrown instanceof DecoraftError)) throw thrown;
      // The refusal of an access rule does not quote the rule's error.
      cause = this.#bugs.find(
        ({ error }) => thrown.code === 'PermissionDenied' || thrown.message.includes(error.message),
      );
      throw prependFrames(adviseOnReceiver(thrown), cause && readStack(cause));
    } finally {
      for (const bug of this.#bugs.splice(0))
        if (bug !== cause)
          stderrLogger().log('warn', `${bug.machine}.${bug.method} has a bug`, { stack: readStack(bug) });
    }
  }

  #append(proposal: Proposal, principal: Principal | undefined): unknown {
    const replica = this.#replica;
    const data = encodeTimestampedProposal(this.#timeMs, encodeProposal(proposal), principal);
    const { effects = [], outcome } = replica.apply({ index: replica.appliedIndex + 1, term: 1, data });
    if (this.#defect) throw this.#defect;
    for (const effect of effects) {
      if (effect.kind === 'error-withheld') stderrLogger().log('warn', effect.message);
      // A node only logs the errors of timers and hooks.
      else if ('code' in effect) throw new DecoraftError(effect.code, effect.message);
    }
    return unwrap(outcome);
  }

  #recordEvents(): void {
    this.#replica.subscriptions.localListener = {
      isObserved: () => true,
      take: (key, _position, value) => {
        this.#events.getOrInsert(key, []).push(value);
      },
      lost: (machine, operation, cause) => {
        const { name, operations } = this.#replica.machines.find(machine)!.active;
        const where = `${name}.${operations.get(operation)?.name}`;
        const message = `${where} was notified with a value that cannot be sent: ${getErrorMessage(cause)}`;
        this.#defect ??= new DecoraftError('InvalidArgument', message, { cause });
      },
      skipped: () => undefined,
    };
  }
}

function checkDuration(durationMs: number): number {
  if (Number.isFinite(durationMs) && durationMs >= 0) return durationMs;
  throw new DecoraftError(
    'InvalidArgument',
    `$advance: durationMs must be a number of at least 0, got ${durationMs}`,
  );
}

function unwrap(outcome: Outcome): unknown {
  const bytes = outcome.kind === 'value' ? outcome.value : outcome.data;
  const value = bytes.length === 0 ? undefined : decodeValue(bytes);
  if (outcome.kind === 'value') return value;
  throw new DecoraftError(outcome.code, outcome.message, { data: value });
}

/** Replaces advice about nodes, which a unit test does not have. */
function adviseOnReceiver(error: DecoraftError): DecoraftError {
  error.message = error.message.replace(
    /(runs no machine (\S+); check the name), and that all nodes register it(?:; retry later)?/,
    "$1, and pass { name: '$2' } to testMachine, or add it to the option `receivers`",
  );
  return error;
}
