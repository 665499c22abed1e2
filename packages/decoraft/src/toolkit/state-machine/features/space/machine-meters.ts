/**
 * Divides the size of each single machine among the users that have written it, for their ledgers.
 *
 * The size of rows is always known. The fields may be as large as the heap, so they take two steps:
 *
 * 1. Each command is charged an estimate at once. The undo log shows what it has added or freed: see
 *    `growth.ts`. In a machine without rollback, the estimate is the size of its arguments.
 * 2. After many commands, or some time, the whole state is weighed, and the recent writers share the error.
 *
 * A machine that no user has written has no meter, and pays nothing for this.
 */
import { ByteReader, ByteWriter, getMachineQuota, getUser, Ledger } from '../../../base/index.js';
import { isSystemMachine, type MachineId, readMany } from '../../../protocol/index.js';
import type { GroupLedger } from '../../messages/group-ledger.js';
import type { RegisteredMachine } from '../../machines/registration.js';
import { claimsRoom } from '../../machines/without-rollback.js';
import type { PausableWork } from '../../entry/pausable.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { BegunCommand, CommandMeter, ReplicaFeature, Holder } from '../../seams/seams.js';
import { type Holding, ShortageError } from '../../entry/shortage.js';
import { assertUncorrupted, type Section, type SectionData } from '../../sections/sections.js';
import { getFields } from '../../fields/machine-state.js';
import { weighInSteps, weighState } from '../../fields/memory.js';
import type { UndoLog } from '../../fields/undo-log.js';
import { NO_USER } from '../../store/entities/meter.js';
import { GrowthObserver, observeWithoutLog } from './growth.js';
import type { Semantics } from '../../semantics/versions.js';

const USERS_PER_CHUNK = 256;

const NUMBERS = ['version', 'bytes', 'values', 'timeMs', 'commands', 'urgentBytes'] as const;
const LEDGERS = ['fields', 'rows', 'writes'] as const;

/** The replicated state for one machine. Its ledgers count all principals without quotas as `NO_USER`. */
class MachineMeter {
  readonly fields = new Ledger();
  readonly rows = new Ledger();
  /** The size of each caller's commands since the last weighing. */
  writes = new Ledger();
  /** The version of the machine at the last weighing; -1 before the first. */
  version = -1;
  /** The size of the fields at that time, plus all estimates since. */
  bytes = 0;
  values = 0;
  timeMs = 0;
  commands = 0;
  /** The total of {@link fields} when a user last came near its limit; 0 after half of that was freed. */
  urgentBytes = 0;

  /** Returns the log time of the next weighing. */
  getDueMs(rules: Semantics['machineMeters']): number {
    const { commands, timeMs, values } = this;
    if (commands === 0) return Infinity;
    if (commands >= rules.minCommands + values / rules.valuesPerCommand) return timeMs;
    if (this.urgentBytes > 0) return timeMs + Math.floor(values / rules.urgentValuesPerMs);
    return timeMs + rules.minPauseMs + Math.floor(values / rules.valuesPerMs);
  }

  /** Divides the difference between the real size and the estimates among the recent writers. */
  correct(errorBytes: number, wasObserved: boolean): void {
    const { fields, writes } = this;
    // The commands of users were observed, so this growth comes from the other callers.
    if (errorBytes > 0 && wasObserved && writes.get(NO_USER) > 0) return void fields.add(NO_USER, errorBytes);
    const rate = Math.max(-1, errorBytes / writes.total);
    let left = errorBytes;
    for (const [user, weight] of writes.entries()) left -= fields.add(user, Math.trunc(rate * weight));
    relieve(fields, relieve(fields, -left, writes), fields);
  }
}

/** Takes bytes from the shares of the users in `order`, the earliest first. Returns the rest. */
function relieve(shares: Ledger, bytes: number, order: Ledger): number {
  let left = bytes;
  for (const [user] of order.entries()) {
    if (left <= 0) break;
    left += shares.add(user, -left);
  }
  return left;
}

export function weighAtOnce(machine: RegisteredMachine): number {
  return weighState(getFields(machine));
}

interface ChargeOptions {
  readonly quotas: GroupLedger;
  readonly meters: Map<MachineId, MachineMeter>;
  readonly command: BegunCommand;
}

/** The charge for one command. It changes no meter before {@link commit}. */
class Charge implements CommandMeter {
  readonly observer: GrowthObserver | undefined;
  readonly needsCheckpoint: boolean = false;
  readonly #options: ChargeOptions;
  readonly #user: string;
  #fieldBytesBefore: number | undefined;
  #countWithoutLog: ((maxFreedBytes?: number) => number) | undefined;
  #addedBytes = 0;

  /** @throws ShortageError If the class declares that the command adds data, and the user has no room. */
  constructor(options: ChargeOptions) {
    const { quotas, command } = options;
    const { args, machine, operation } = command;
    const rules = command.semantics.machineMeters;
    this.#options = options;
    this.#user = getUser(command.principal) ?? NO_USER;
    if (machine.isTransactional) {
      if (!command.principal?.quotas) return;
      const quota = getMachineQuota(command.principal.quotas);
      // An object that is removed in one place may remain in another. If that has misled the observer for
      // long, only the whole state shows whether a command adds data.
      // `sessionEnded()` is never refused, and must not risk its time limit for a copy of the state.
      this.needsCheckpoint =
        command.cause !== 'session-end' &&
        quotas.getUsed(this.#user, 'machineBytes') > rules.exactOverdraft * quota;
      this.observer = new GrowthObserver(machine.instance);
      return;
    }
    const addsData = claimsRoom(machine.instance, operation.name) || machine.addsData.get(operation.name);
    if (!addsData) return;
    this.#addedBytes = rules.commandBytes + args.length;
    const shortage = quotas.findShortage(command, 'machineBytes', this.#addedBytes);
    if (shortage) throw new ShortageError(shortage);
  }

  beforeCheckpoint(): void {
    const { machine } = this.#options.command;
    if (this.needsCheckpoint) this.#fieldBytesBefore = weighAtOnce(machine);
    // Another replica may have run this command with its undo log, so the exact size must not count.
    else if (this.observer) this.#countWithoutLog = observeWithoutLog(machine.instance);
  }

  measure(log?: UndoLog): void {
    const { machine } = this.#options.command;
    const { meters } = this.#options;
    if (this.#fieldBytesBefore !== undefined) {
      this.#addedBytes = weighAtOnce(machine) - this.#fieldBytesBefore;
    } else {
      const ownBytes = meters.get(machine.id)?.fields.get(this.#user);
      const counted = log ? this.observer?.countBytes(log, [], ownBytes) : this.#countWithoutLog?.(ownBytes);
      this.#addedBytes = counted ?? this.#addedBytes;
    }
  }

  verify(rowBytes: number): number {
    const { command, quotas } = this.#options;
    const shortage =
      quotas.findShortage(command, 'machineBytes', this.#addedBytes) ??
      quotas.findShortage(command, 'storedBytes', rowBytes);
    if (!shortage) return this.#addedBytes;
    command.shortage = shortage;
    throw new ShortageError(shortage);
  }

  commit(rowBytes: number): void {
    const { command, meters, quotas } = this.#options;
    const { args, machine } = command;
    const rules = command.semantics.machineMeters;
    const addedBytes = this.#addedBytes;
    let meter = meters.get(machine.id);
    if (!meter) {
      if (addedBytes <= 0 && rowBytes <= 0) return;
      meter = new MachineMeter();
      meters.set(machine.id, meter);
    }
    meter.commands += 1;
    meter.writes.add(this.#user, Math.max(rules.commandBytes + args.length, Math.abs(addedBytes)));
    meter.bytes += meter.fields.add(this.#user, addedBytes);
    if (rowBytes !== 0) relieve(meter.rows, meter.rows.add(this.#user, rowBytes) - rowBytes, meter.rows);
    if (addedBytes > 0 && quotas.getFraction(command.principal, 'machineBytes', 0) > rules.urgentFraction)
      meter.urgentBytes = meter.fields.total;
  }
}

export class MachineMeters implements ReplicaFeature {
  readonly section: Section = {
    name: 'meters',
    save: () => this.#save(),
    decode: (data) => {
      const meters = data ? decodeMeters(data) : new Map<MachineId, MachineMeter>();
      return () => (this.#meters = meters);
    },
  };
  readonly holder: Holder = {
    getUsed: (user, holding) => this.#sum(holding, (shares) => shares.get(user)),
    getTotal: (holding) => this.#sum(holding, (shares) => shares.total - shares.get(NO_USER)),
    listUsers: () => this.listUsers(),
  };
  readonly #core: ReplicaCore;
  #meters = new Map<MachineId, MachineMeter>();

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  get #rules(): Semantics['machineMeters'] {
    return this.#core.semantics.machineMeters;
  }

  readonly openMeter = (command: BegunCommand): CommandMeter | undefined => {
    const { machine } = command;
    const meters = this.#meters;
    if (machine.key !== undefined || !(command.principal?.quotas ?? meters.has(machine.id))) return undefined;
    if (isSystemMachine(machine.id)) return undefined;
    return new Charge({ quotas: this.#core.quotas, meters, command });
  };

  get nextDueMs(): number {
    let dueMs = Infinity;
    for (const meter of this.#meters.values()) dueMs = Math.min(dueMs, meter.getDueMs(this.#rules));
    // A time in the past would make the leader append an entry at once. The next command is early enough.
    return Math.max(dueMs, this.#core.time);
  }

  *runDue(): PausableWork {
    const { machines, messages, time } = this.#core;
    for (const [id, meter] of this.#meters) {
      if (meter.getDueMs(this.#rules) > time) continue;
      const machine = machines.getInstances(id).read(undefined);
      const version = machines.activations.of(id)?.activated.version ?? machine.version;
      const { bytes, values } = yield* weighInSteps(getFields(machine));
      // Users pay neither for the data from before their first command nor for a migration.
      const errorBytes = bytes - meter.bytes;
      meter.correct(
        version === meter.version ? errorBytes : Math.min(0, errorBytes),
        machine.isTransactional,
      );
      Object.assign(meter, { version, bytes, values, timeMs: time, commands: 0, writes: new Ledger() });
      if (2 * meter.fields.total < meter.urgentBytes) meter.urgentBytes = 0;
      messages.noteChange();
    }
  }

  /** Passes the shares of some users to `NO_USER`, so that no meter keeps their IDs. */
  removeUsers(users: readonly string[]): void {
    for (const ledger of listLedgers(this.#meters))
      for (const user of users) ledger.add(NO_USER, -ledger.add(user, -ledger.get(user)));
  }

  machineRemoved(machine: MachineId): void {
    this.#meters.delete(machine);
  }

  #sum(holding: Holding, read: (shares: Ledger) => number): number {
    if (holding !== 'machineBytes' && holding !== 'storedBytes') return 0;
    let sum = 0;
    for (const { fields, rows } of this.#meters.values())
      sum += read(holding === 'storedBytes' ? rows : fields);
    return sum;
  }

  *listUsers(): Iterable<string> {
    for (const shares of [...this.#meters.values()].flatMap(({ fields, rows }) => [fields, rows]))
      for (const [user] of shares.entries()) if (user !== NO_USER) yield user;
  }

  #save(): SectionData | undefined {
    if (this.#meters.size === 0) return undefined;
    const head = new ByteWriter().u32(this.#meters.size);
    for (const [id, meter] of this.#meters) {
      head.u32(id);
      for (const name of NUMBERS) head.f64(meter[name]);
    }
    // The snapshot reads the chunks while later entries change the ledgers, so they are copied now.
    const copies = listLedgers(this.#meters).map((ledger) => [...ledger.entries()]);
    function* writeChunks(): Iterable<Uint8Array> {
      for (const [number, entries] of copies.entries()) {
        for (let at = 0; at < entries.length; at += USERS_PER_CHUNK) {
          const writer = new ByteWriter().u32(number);
          for (const [user, bytes] of entries.slice(at, at + USERS_PER_CHUNK)) writer.text(user).u53(bytes);
          yield writer.finish();
        }
      }
    }
    return { head: head.finish(), chunks: writeChunks() };
  }
}

function listLedgers(meters: ReadonlyMap<MachineId, MachineMeter>): readonly Ledger[] {
  return [...meters.values()].flatMap((meter) => LEDGERS.map((name) => meter[name]));
}

function decodeMeters({ chunks = [], head }: SectionData): Map<MachineId, MachineMeter> {
  const headReader = new ByteReader(head);
  const readMeter = () => {
    const id = headReader.u32() as MachineId;
    const meter = new MachineMeter();
    for (const name of NUMBERS) meter[name] = headReader.f64();
    return [id, meter] as const;
  };
  const meters = new Map(readMany(headReader, readMeter));
  headReader.end();
  const ledgers = listLedgers(meters);
  for (const chunk of chunks) {
    const reader = new ByteReader(chunk);
    const ledger = ledgers[reader.u32()];
    assertUncorrupted(ledger !== undefined, 'a chunk belongs to no meter');
    while (reader.remaining > 0) ledger.add(reader.text(), reader.u53());
  }
  return meters;
}
