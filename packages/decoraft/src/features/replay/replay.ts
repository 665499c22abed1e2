import {
  afterEventLoopTurn,
  copyPrincipal,
  createInstances,
  DecoraftError,
  getDetail,
  getErrorMessageWithoutCode,
  hasCode,
  noopLogger,
} from '../../toolkit/base/index.js';
import { DigestCheck, readNodeSnapshot } from '../../toolkit/host/index.js';
import { MEMBER_REGISTRY_NAME, MemberRegistry } from '../membership/server/index.js';
import { localProject } from '../../toolkit/project/index.js';
import {
  type Call,
  CONFIGURATION_MACHINE,
  decodeTimestampedProposal,
  describeDifferingCalls,
  type EntityAddress,
  type MachineHash,
  type MachineId,
  machineId,
  MASTER_MACHINE,
  type OperationId,
  type Outcome,
  RESUME,
} from '../../toolkit/protocol/index.js';
import type { Entry } from '../../toolkit/raft/index.js';
import { decodeValue, encodeValue } from '../../toolkit/rpc/index.js';
import {
  type CommandListener,
  type CommandPosition,
  decodeCall,
  hashSnapshot,
  type RegisteredMachine,
  Replica,
  type ReplicaOptions,
  type StateCheckDue,
} from '../../toolkit/state-machine/index.js';
import type { FeatureClass } from '../../toolkit/state-machine/replica.js';
import { nodeDisk, RowDirectory, SortedRowFile } from '../../toolkit/storage/index.js';
import { countBytes } from '../backup/index.js';
import type { Chain, Start } from './history.js';
import type { GroupMachines } from './machines.js';
import { ReadAhead } from './read-ahead.js';
import { type Comparison, RecordedHashes } from './recorded-hashes.js';

/** No version of Decoraft after 1.0.0-rc.6 runs on an earlier Node.js. */
const MIN_NODE_MAJOR = 26;

export interface ReplayOptions extends GroupMachines, Pick<ReplicaOptions, 'cache'> {
  readonly features: readonly FeatureClass[];
  readonly chain: Chain;
  /** A new directory for rows. The caller removes it after {@link Replay.close}. */
  readonly scratchDirectory: string;
  /** Keeps the rows of a snapshot in a `SortedRowFile`, which is cheaper if few of them change. */
  readonly mostlyReads?: boolean | undefined;
  /** Accepts a snapshot that lacks the rows of whole machines. No entry runs after it. */
  readonly mayBePartial?: boolean | undefined;
  /** Compares the state with every snapshot and logged hash on the way. */
  readonly verifies?: boolean;
  /** Continues after a call that differs from its first run. */
  readonly ignoresDigests?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly onProgress?: (progress: ReplayProgress) => void;
}

/** Bytes of a snapshot while reading, and entries while replaying. */
export interface ReplayProgress {
  readonly step: 'reading' | 'replaying';
  readonly done: number;
  readonly total: number;
}

/** A command of a client, timer or message that has run. Retries do not run. */
export interface ReplayedCommand extends Pick<
  CommandPosition,
  'cause' | 'index' | 'principal' | 'session' | 'time'
> {
  /** `machine.method` */
  readonly name: string;
  /** Starts with the key for an entity. `undefined` if the arguments do not fit the method. */
  readonly readArgs: () => readonly unknown[] | undefined;
  readonly outcome: Outcome;
  /** Returns `undefined` after an error. */
  readonly readResult: () => unknown;
}

export interface ReplayedEntry {
  readonly index: number;
  readonly commands: readonly ReplayedCommand[];
}

/** Stands for all state outside of machines, in place of the name of a machine. */
const OTHER_STATE = 'sessions, subscriptions and timers';
const CODEC = { encode: encodeValue, decode: decodeValue };
const ignore = async (): Promise<void> => {};

/** The caller of a dump then copies all data, and repeats it. */
export function createPartialCopyError(reader: string, cause?: unknown): DecoraftError {
  const message = `the copy lacks rows that ${reader} may need; copy all data`;
  return new DecoraftError('NotFound', message, { cause, data: { needsWholeCopy: true } });
}

export function assertWhole({ rows }: Replica, reader: string): void {
  if (rows.omitted?.length) throw createPartialCopyError(reader);
}

/**
 * Runs a chain through the user's machines, with the `Replica` that nodes use. Holds the state and one batch
 * of entries in memory, and changes nothing in the chain.
 */
export class Replay {
  readonly replica: Replica;
  /** Receives the machine, and the key of an entity, before each command. Must not throw. */
  beforeChange: ((machine: MachineId, key: string | undefined) => void) | undefined;
  /** Receives each command after its run. Must not throw. */
  afterCommand: CommandListener | undefined;
  /** See `NestedChangeListener`. Called within the user's code, so it may only read the instance and its tables. */
  beforeNestedChange: ReplicaOptions['beforeNestedChange'];
  /** Called when an operator has changed an instance or its pending work. */
  afterIntervention: ReplicaOptions['onIntervention'];
  /** The number of comparisons with the cluster's hashes. */
  comparisons = 0;
  /** The last index at which the state is known to be that of the cluster. */
  equalIndex = 0;
  /** The last index up to which digests have confirmed all calls of a {@link run}. */
  verifiedIndex = 0;
  /** The term of the last applied entry. */
  term = 0;
  readonly #options: ReplayOptions;
  readonly #recorded = new RecordedHashes();
  /** Set while {@link run} applies an entry. */
  #commands: ReplayedCommand[] | undefined;
  #emptyState: readonly Uint8Array[] = [];
  readonly #rows: RowDirectory;

  /**
   * Registers the machines. Call {@link startAt} next.
   *
   * @throws DecoraftError `InvalidArgument` for an invalid machine.
   */
  static async open(options: ReplayOptions): Promise<Replay> {
    const replay = new Replay(options);
    const { machines, membership } = options;
    for (const [name, machine] of Object.entries(createInstances(machines)))
      replay.replica.register(name, machine);
    if (membership) replay.replica.register(MEMBER_REGISTRY_NAME, new MemberRegistry());
    const { rows } = replay.replica;
    if (options.mayBePartial) rows.omitted = [];
    if (rows.isUsed) {
      const createEngine = await replay.#rows.loadEngine();
      let fileCount = 0;
      const createFile = () =>
        new SortedRowFile(`${options.scratchDirectory}/sorted-${++fileCount}`, createEngine);
      rows.useEngine(options.mostlyReads ? createFile : createEngine);
    }
    replay.#emptyState = await Array.fromAsync(replay.replica.view().chunks());
    return replay;
  }

  private constructor(options: ReplayOptions) {
    const { scratchDirectory: directory } = options;
    this.#options = options;
    const onDiskFull = (isFull: boolean): void => {
      if (isFull)
        throw new DecoraftError(
          'DiskFull',
          `${directory} has no space or file descriptors for the rows; free some, and retry`,
        );
    };
    this.#rows = new RowDirectory({ disk: nodeDisk, directory, logger: noopLogger, onDiskFull });
    this.replica = new Replica(CODEC, {
      project: localProject,
      features: options.features,
      onReplaced: (entity) => this.#commands?.push(this.#describeRepair(entity)),
      ...(options.cache && { cache: options.cache }),
      beforeChange: (machine, key) => this.beforeChange?.(machine, key),
      beforeNestedChange: (entity) => this.beforeNestedChange?.(entity),
      onIntervention: (address, action) => this.afterIntervention?.(address, action),
      onCommand: (call, position, outcome, hadObstacle) => {
        // The client has repeated it in the part that holds the key.
        if (outcome.kind === 'error' && outcome.code === 'Moved') return;
        this.#commands?.push(this.#describe(call, position, outcome));
        this.afterCommand?.(call, position, outcome, hadObstacle);
      },
    });
  }

  /**
   * Replaces the state, also by an earlier one.
   *
   * @throws DecoraftError `SchemaMismatch` if the machines cannot take the snapshot; errors of the chain.
   */
  async startAt({ index, open }: Start): Promise<void> {
    const { replica } = this;
    this.equalIndex = index;
    // A snapshot does not reset the machines that the group had not activated yet.
    await this.#reset();
    const snapshot = await open?.();
    this.term = snapshot?.term ?? 0;
    if (!snapshot) return;
    const { onProgress, signal } = this.#options;
    const onRead = (done: number): void => onProgress?.({ step: 'reading', done, total: snapshot.dataBytes });
    const { replica: chunks } = await readNodeSnapshot(countBytes(snapshot.chunks(), onRead, signal));
    await replica.restoreFrom(chunks).catch((thrown: unknown) => {
      throw this.#explain(thrown, index);
    });
  }

  /**
   * Applies the entries up to `last`. Between two steps, the state is that after the yielded entry.
   *
   * @param chain Has those entries, if they are newer than the chain of the options.
   * @throws DecoraftError `SchemaMismatch` if the machines cannot run an entry, if a call differs from its first
   *   run, or with `verifies` if the state differs from the cluster's; errors of the chain; the signal's reason.
   */
  async *run(last: number, chain = this.#options.chain): AsyncGenerator<ReplayedEntry> {
    const { ignoresDigests, onProgress, signal, verifies } = this.#options;
    const first = this.replica.appliedIndex + 1;
    if (first > last) return;
    assertWhole(this.replica, 'the next entry');
    const snapshots = new Map(verifies ? chain.starts.map(({ index, open }) => [index, open]) : []);
    const check = ignoresDigests ? undefined : new DigestCheck(this.replica);
    const ahead = new ReadAhead(chain, check);
    this.replica.calls.supervisor = ahead;
    for await (const entries of ahead.entries(first, last)) {
      for (const entry of entries) {
        const { index } = entry;
        const commands: ReplayedCommand[] = [];
        this.#commands = commands;
        this.term = entry.term;
        const due = this.#apply(entry);
        this.#commands = undefined;
        if (ahead.failure) throw ahead.failure;
        if (check) this.#verifyCalls(check);
        if (check?.hasUncomparedCalls === false) this.verifiedIndex = index;
        if (due) await this.#beginCheck(due);
        const open = snapshots.get(index);
        if (open) await this.#compareWithSnapshot(index, (await open()).chunks());
        yield { index, commands };
      }
      onProgress?.({
        step: 'replaying',
        done: this.replica.appliedIndex + 1 - first,
        total: last + 1 - first,
      });
      await this.replica.rows.drain();
      // A local log is read synchronously, and would keep Ctrl+C from being handled.
      await new Promise<void>((resolve) => afterEventLoopTurn(resolve));
      signal?.throwIfAborted();
    }
  }

  /** Like {@link run}, without the steps. */
  async runTo(last: number): Promise<void> {
    for await (const _ of this.run(last)) void _;
  }

  /** Hashes the state of each machine, and the other state. As expensive as a snapshot. */
  hashes(): Promise<readonly MachineHash[]> {
    // The digest is a part of the other state, but different calls may give equal states.
    if (this.#options.ignoresDigests) this.replica.digest.value = 0;
    return this.replica.view().hashes(ignore);
  }

  /** Returns the names of the machines whose hashes differ. */
  findDifferent(own: readonly MachineHash[], others: readonly MachineHash[]): readonly string[] {
    const [ours, theirs] = [own, others].map(
      (all) => new Map(all.map(({ hash, machine }) => [machine, hash])),
    );
    const different = [...new Set([...ours!.keys(), ...theirs!.keys()])].filter(
      (machine) => machine !== CONFIGURATION_MACHINE && ours!.get(machine) !== theirs!.get(machine),
    );
    return different
      .toSorted((left, right) => right - left)
      .map((id) => (id === MASTER_MACHINE ? OTHER_STATE : (this.replica.machines.findName(id) ?? `#${id}`)));
  }

  /** The classes that answer queries now, which may be older releases than the registered ones. */
  listMachines(): readonly RegisteredMachine[] {
    const { machines } = this.replica;
    return Array.from(machines.registered(), ({ id }) => machines.find(id)!.active);
  }

  /** Runs a query on the current state. Throws its error. */
  query(machine: string, operation: number, args: readonly unknown[]): unknown {
    const call = {
      machine: this.replica.machines.translateId(machineId(machine)),
      operation: operation as OperationId,
      args: encodeValue(args),
    };
    return decodeValue(this.replica.queries.run(call));
  }

  /** Frees the state and the files of rows. The machines can be passed to another replay afterwards. */
  async close(): Promise<void> {
    // An error here would hide the one that has ended the replay.
    await this.#reset().catch(() => undefined);
    this.replica.close();
    await this.#rows.close();
  }

  async #reset(): Promise<void> {
    const { replica } = this;
    if (replica.appliedIndex > 0)
      await replica.restoreFrom(countBytes(this.#emptyState), ignore, { mayRewind: true });
  }

  /** Returns the state check that the entry begins, if any. */
  #apply(entry: Entry): StateCheckDue | undefined {
    if (entry.kind !== 'normal' || entry.data.length === 0) {
      this.replica.skip(entry.index);
      return undefined;
    }
    let effects;
    try {
      effects = this.replica.apply(entry, () => false)?.effects;
    } catch (thrown) {
      throw this.#explain(thrown, entry.index);
    }
    if (this.#recorded.isWaiting) this.#readReport(entry);
    return effects?.find((effect) => effect.kind === 'state-check-due');
  }

  #verifyCalls(check: DigestCheck): void {
    check.applied();
    const { difference } = check;
    if (!difference) return;
    const { group, starts } = this.#options.chain;
    const next = starts.find(({ index }) => index >= difference.index);
    const later = next ? `, or from the snapshot at entry ${next.index} on` : '';
    const { firstEngine } = difference;
    const remedy =
      Number.parseInt(firstEngine) < MIN_NODE_MAJOR
        ? `restore the backup with Decoraft 1.0.0-rc.6 and Node.js ${firstEngine}; this version opens the restored directory`
        : 'use the build, the version of Node.js and the environment of the cluster';
    throw new DecoraftError(
      'SchemaMismatch',
      `this process does not reproduce group ${group}: ${describeDifferingCalls(difference)}; ${remedy}. ` +
        `If its nodes have diverged there too, select a state before entry ${difference.firstIndex}${later}`,
      { data: difference },
    );
  }

  async #beginCheck({ index, nodes }: StateCheckDue): Promise<void> {
    const view = this.replica.checks.takeView(index);
    if (view && this.#options.verifies) this.#recorded.begin(index, nodes, await view.hashes(ignore));
    view?.close();
  }

  #readReport({ data }: Entry): void {
    const { proposal } = decodeTimestampedProposal(data);
    const comparison = proposal.kind === 'state-hashes' && this.#recorded.add(proposal);
    if (comparison) this.#compare(comparison);
  }

  async #compareWithSnapshot(index: number, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const recorded = await hashSnapshot((await readNodeSnapshot(chunks)).replica);
    this.#compare({ index, own: await this.hashes(), recorded });
  }

  #compare({ index, own, recorded }: Comparison): void {
    const different = this.findDifferent(own, recorded);
    if (different.length > 0) {
      throw new DecoraftError(
        'SchemaMismatch',
        `this build does not reproduce group ${this.#options.chain.group}: the state of ${different.join(' and ')} ` +
          `equals the cluster's after entry ${Math.min(this.equalIndex, index - 1)}, but differs after entry ${index}; ` +
          'find the command with `decoraft history replay --against` and the build that the cluster ran',
        { data: { index, different } },
      );
    }
    this.comparisons++;
    this.equalIndex = Math.max(this.equalIndex, index);
  }

  #describe(call: Call, position: CommandPosition, outcome: Outcome): ReplayedCommand {
    const { cause, index, session, time } = position;
    const principal = position.principal && copyPrincipal(position.principal);
    const { machines } = this.replica;
    const table =
      machines.activations.of(call.machine) ??
      this.replica.operator.findTable(call) ??
      this.replica.imports.findTable(call) ??
      this.listMachines().find(({ id }) => id === call.machine);
    const method = table?.operations.get(call.operation)?.name ?? `#${call.operation}`;
    const readArgs = (): readonly unknown[] | undefined => {
      try {
        const args = table && decodeCall('cmd', table, call, { codec: CODEC, ignoresContract: true });
        if (method !== RESUME) return args;
        // A workflow receives the outcome of a step as an encoded value.
        return args?.map((value) => (value instanceof Uint8Array ? decodeValue(value) : value));
      } catch {
        // The outcome has the reason.
        return undefined;
      }
    };
    const readResult = (): unknown => (outcome.kind === 'value' ? decodeValue(outcome.value) : undefined);
    const name = `${table?.name ?? `#${call.machine}`}.${method}`;
    return { index, time, cause, session, principal, name, outcome, readArgs, readResult };
  }

  #describeRepair({
    key,
    machine,
    operator,
  }: EntityAddress & { readonly operator: string }): ReplayedCommand {
    const { machines, principal, time, visibleIndex: index } = this.replica;
    return {
      index,
      time,
      cause: 'client',
      session: undefined,
      principal: principal && copyPrincipal(principal),
      name: `${machines.findName(machine)}.$repair`,
      outcome: { kind: 'value', value: encodeValue(undefined) },
      readArgs: () => [key, { operator }],
      readResult: () => undefined,
    };
  }

  #explain(cause: unknown, index: number): unknown {
    if (!hasCode(cause, 'SchemaMismatch')) return cause;
    const place = `this build cannot replay group ${this.#options.chain.group} at entry ${index}`;
    const missing = getDetail(cause, 'missing');
    // The advice for a node would make the operator change the running cluster.
    const problem =
      typeof missing === 'string'
        ? `the log contains ${missing}, which this build lacks; check out a commit that has it, or add it to this one`
        : getErrorMessageWithoutCode(cause);
    return new DecoraftError('SchemaMismatch', `${place}: ${problem}`, { cause });
  }
}
