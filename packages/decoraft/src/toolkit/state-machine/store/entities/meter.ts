/**
 * Divides the size of an entity among those that have written it. A measurement visits the whole state, so
 * the writers of a large entity share the growth of several commands, each up to its allowance. A command that
 * takes the entity beyond all allowances has caused the excess itself, and pays for it at once.
 * Each measurement precedes the commit, so a command that does not fit is refused, however small its arguments are.
 */
import { type ByteReader, type ByteWriter, getUser } from '../../../base/index.js';
import { readMany } from '../../../protocol/index.js';
import type { Preview } from '../../fields/memory.js';
import type { UndoLog } from '../../fields/undo-log.js';
import { assertEntityFits, getMaxPieceBytes } from '../../quotas/pieces.js';
import { type Caller, findCallOwner } from '../../timers/attribution.js';
import type { ObstructedCommand } from '../../quotas/obstacles.js';
import { type Entries, weighEntries } from '../stored-entries.js';
import type { OpenTables } from '../../instances/open-tables.js';
import type { GroupLedger } from '../../messages/group-ledger.js';
import { type Shortage, ShortageError, type Usage } from '../../entry/shortage.js';
import { weighCall } from '../../entry/delivery.js';
import type { Timer } from '../../timers/timers.js';
import type { Semantics } from '../../semantics/versions.js';

/** Stands for all principals without quotas. */
export const NO_USER = '';

type Rules = Semantics['entityMeters'];

export type Share = readonly [user: string, bytes: number];

/** Exists from the first command of a user on. Never changes. */
export interface Meter {
  readonly creator: string;
  /** Whether the creator's own call has created the entity, and the creator has owned every later call. */
  readonly isPrivate: boolean;
  /** Whether a command of any other principal has run in it. */
  readonly hasOtherCallers: boolean;
  /** The version of the machine, and the log time, at the last measurement. A time of 0 demands the next. */
  readonly version: number;
  readonly timeMs: number;
  /** Add up to the size at that time. */
  readonly shares: readonly Share[];
  /** The allowances of the commands since then. */
  readonly writes: readonly Share[];
}

interface Measurement extends Pick<Meter, 'timeMs' | 'version'> {
  readonly bytes: number;
  /** Pays for the growth beyond all allowances. */
  readonly payer: string;
}

function createMeter({ entity, version }: MeteredOptions, user: string, caller: Caller): Meter {
  const creator = entity.exists ? NO_USER : user;
  // Even a message from the user's own entity may create that of another, such as the inbox of a friend.
  const isPrivate =
    findCallOwner(caller) === creator && (caller.cause === 'client' || entity.key === creator);
  return { creator, isPrivate, hasOtherCallers: false, version, timeMs: 0, shares: [], writes: [] };
}

function addCaller(meter: Meter, caller: Caller): Meter {
  const { cause, isNested, principal } = caller;
  if (principal?.id !== meter.creator) return { ...meter, isPrivate: false, hasOtherCallers: true };
  // The arguments of a timer come from the entity itself. A message may bring the data of other users.
  const isOwnData = (cause === 'timer' && !isNested) || findCallOwner(caller) === meter.creator;
  return isOwnData ? meter : { ...meter, isPrivate: false };
}

function addWrite(meter: Meter, user: string, argumentBytes: number, rules: Rules): Meter {
  const allowance = rules.commandBytes + rules.argumentFactor * argumentBytes;
  return { ...meter, writes: [...meter.writes, [user, allowance]] };
}

function needsMeasurement({ shares, timeMs, writes }: Meter, nowMs: number, rules: Rules): boolean {
  if (nowMs - timeMs >= rules.maxUnmeasuredMs) return true;
  return sumBytes(writes) >= Math.min(rules.unmeasuredFraction * sumBytes(shares), rules.maxUnmeasuredBytes);
}

/** Charges growth to the recent writers. Freed bytes relieve them first, and then the oldest shares. */
function addMeasurement(meter: Meter, { bytes, payer, timeMs, version }: Measurement): Meter {
  const { writes } = meter;
  const growth = bytes - sumBytes(meter.shares);
  const measured = { ...meter, version, timeMs, writes: [] };
  if (growth === 0) return measured;
  const shares = new Map(meter.shares);
  let left = growth;
  const charge = (user: string, amount: number): void => {
    const share = shares.get(user) ?? 0;
    shares.set(user, Math.max(0, share + amount));
    left -= shares.get(user)! - share;
  };
  const rate = Math.min(1, growth / sumBytes(writes));
  for (const [user, weight] of writes) charge(user, Math.trunc(rate * weight));
  charge(payer, left);
  for (const user of left < 0 ? shares.keys() : []) charge(user, left);
  return { ...measured, shares: [...shares].filter(([, share]) => share > 0) };
}

/** Returns the creator and the users with a share, possibly repeated. */
export function listWriters({ creator, shares, writes }: Meter): readonly string[] {
  const users = [creator, ...[...shares, ...writes].map(([user]) => user)];
  return users.filter((user) => user !== NO_USER);
}

/** Passes the shares of some users to {@link NO_USER}, so that no other writer pays for them. */
export function removeWriters(meter: Meter, isRemoved: (user: string) => boolean): Meter {
  const rename = (user: string): string => (isRemoved(user) ? NO_USER : user);
  const shares = new Map<string, number>();
  for (const [user, bytes] of meter.shares) shares.set(rename(user), (shares.get(rename(user)) ?? 0) + bytes);
  const writes = meter.writes.map(([user, bytes]): Share => [rename(user), bytes]);
  return { ...meter, creator: rename(meter.creator), shares: [...shares], writes };
}

const sumBytes = (shares: readonly Share[]): number => shares.reduce((sum, [, bytes]) => sum + bytes, 0);

const getShare = ({ shares }: Meter, user: string): number => shares.find(([id]) => id === user)?.[1] ?? 0;

export function writeMeter(writer: ByteWriter, meter: Meter): void {
  writer.text(meter.creator).u32(meter.version).f64(meter.timeMs);
  for (const list of [meter.shares, meter.writes]) {
    writer.u32(list.length);
    for (const [user, bytes] of list) writer.text(user).u53(bytes);
  }
}

export function readMeter(reader: ByteReader, use: Pick<Meter, 'hasOtherCallers' | 'isPrivate'>): Meter {
  const readShares = () => readMany(reader, (): Share => [reader.text(), reader.u53()]);
  return {
    creator: reader.text(),
    ...use,
    version: reader.u32(),
    timeMs: reader.f64(),
    shares: readShares(),
    writes: readShares(),
  };
}

/** The parts of an entity's header that count for users. */
interface Counted {
  readonly meter: Meter | undefined;
  readonly timers: readonly Pick<Timer, 'args' | 'principal'>[];
}

/** The members of `Entity` that a command's meter uses. That class imports this file. */
interface MeteredEntity {
  readonly key: string;
  readonly header: Counted;
  readonly exists: boolean;
  readonly maxBytes: number;
  readonly footprint: { maxStateBytes: number };
  measure(preview?: Preview): number;
}

/** Returns the changes of usage between two headers of an entity, by user. */
export function compareUsage(before: Counted, after: Counted): readonly (readonly [string, Usage])[] {
  const changes = new Map<string, Usage>();
  const add = (user: string | undefined, holding: keyof Usage, amount: number): void => {
    if (!user) return;
    if (!changes.has(user)) changes.set(user, { entities: 0, storedBytes: 0, timers: 0 });
    changes.get(user)![holding] += amount;
  };
  const count = ({ meter, timers }: Counted, other: Counted, sign: 1 | -1): void => {
    add(meter?.creator, 'entities', sign);
    if (meter && meter.shares !== other.meter?.shares)
      for (const [user, bytes] of meter.shares) add(user, 'storedBytes', sign * bytes);
    if (timers !== other.timers)
      for (const timer of timers) add(getUser(timer.principal), 'timers', sign * weighCall(timer));
  };
  count(before, after, -1);
  count(after, before, 1);
  return [...changes].filter(([, change]) => Object.values(change).some(Boolean));
}

interface MeteredOptions {
  readonly quotas: GroupLedger;
  /** Must be awake. */
  readonly entity: MeteredEntity;
  /** The entries of the active indexes before the command; `undefined` for a new entity. */
  readonly entriesBefore: Entries | undefined;
  readonly tables: OpenTables | undefined;
  readonly version: number;
  readonly command: ObstructedCommand;
  readonly isNested: boolean;
  readonly argumentBytes: number;
  /** Whether the command makes the end of one more session call `sessionEnded()`. */
  readonly addsSession: boolean;
}

/** A command of a user, or on an entity that a user has written. Create it before the command runs. */
export class MeteredCommand {
  readonly #options: MeteredOptions;
  readonly #user: string;
  /** Whether the entity is measured before and after the command, so that no other growth counts for it. */
  readonly #isExact: boolean;
  /** The user may add this much without a further look at its ledger. */
  readonly #uncheckedBytes: number;
  /** The size that the fields may reach if the user has a large share. It never requires them to shrink. */
  readonly #maxFieldBytes: number;
  /** Set if the command must free space, because the ends of the user's sessions have added too much. */
  readonly #debt: Shortage | undefined;
  /** The size of the fields, if it is known. From {@link verify} on, their size after the command. */
  #fieldBytes: number | undefined;
  #meter: Meter;

  constructor(options: MeteredOptions) {
    const { argumentBytes, entity, entriesBefore, command, quotas, tables, version } = options;
    const { meter } = entity.header;
    const { ceiling, held } = quotas.getStanding(command.principal, 'storedBytes');
    this.#options = options;
    this.#user = getUser(command.principal) ?? NO_USER;
    this.#debt = options.addsSession ? quotas.findSessionDebt(command) : undefined;
    this.#uncheckedBytes = command.semantics.entityMeters.exactFraction * ceiling - held;
    this.#isExact = !entity.exists || this.#debt !== undefined || argumentBytes > this.#uncheckedBytes;
    const caller = { cause: command.cause, principal: command.principal, isNested: options.isNested };
    this.#meter = addCaller(meter ?? createMeter(options, this.#user, caller), caller);
    this.#maxFieldBytes = getMaxPieceBytes(command);
    if (!entriesBefore) return;
    // The writer pays neither for earlier commands nor for a migration.
    if (meter?.version !== version || (this.#isExact && meter.writes.length > 0))
      this.#measure(NO_USER, weighEntries(entity.key.length, entriesBefore) + (tables?.bytes ?? 0));
    if (2 * getShare(this.#meter, this.#user) > this.#maxFieldBytes && this.#exceeds(this.#maxFieldBytes))
      this.#maxFieldBytes = this.#weighFields();
  }

  /**
   * Charges the command, and adds the charge to `totals`. The fields must be prepared, and not committed yet.
   *
   * @throws DecoraftError If the user has no room.
   */
  verify(entries: Entries, totals: Pick<Usage, 'entities' | 'storedBytes'>, log: UndoLog | undefined): void {
    const { argumentBytes, entity, command, quotas, tables } = this.#options;
    const rowBytes = weighEntries(entity.key.length, entries) + (tables?.bytes ?? 0);
    const before = this.#meter;
    const rules = command.semantics.entityMeters;
    this.#fieldBytes = undefined;
    this.#meter = addWrite(before, this.#user, argumentBytes, rules);
    const allowedBytes = sumBytes(before.shares) + sumBytes(this.#meter.writes) - rowBytes;
    if (
      this.#isExact ||
      needsMeasurement(this.#meter, command.time, rules) ||
      this.#exceeds(allowedBytes, log)
    )
      this.#measure(this.#user, rowBytes, log);

    const share = getShare(this.#meter, this.#user);
    totals.storedBytes += share - getShare(before, this.#user);
    totals.entities += Number(!entity.exists);
    if (this.#isExact || totals.storedBytes > this.#uncheckedBytes) {
      const hasFreed = sumBytes(this.#meter.shares) < sumBytes(before.shares);
      const shortage =
        quotas.findShortage(command, 'storedBytes', totals.storedBytes) ??
        quotas.findShortage(command, 'entities', totals.entities) ??
        (hasFreed ? undefined : this.#debt);
      if (shortage) throw new ShortageError(shortage);
    }
    // A share includes rows, which do not wake with the entity.
    if (share > getMaxPieceBytes(command) && this.#exceeds(this.#maxFieldBytes, log))
      assertEntityFits(command, Math.min(share, this.#weighFields(log)), quotas.warnings);
  }

  /** Returns the meter for the header. Must only be called if the command has succeeded. */
  commit(): Meter {
    if (this.#fieldBytes !== undefined) this.#options.entity.footprint.maxStateBytes = this.#fieldBytes;
    return this.#meter;
  }

  /** Whether the fields are larger than this. All replicas agree, although only some may have to weigh them. */
  #exceeds(bytes: number, log?: UndoLog): boolean {
    return this.#options.entity.maxBytes > bytes && this.#weighFields(log) > bytes;
  }

  #weighFields(log?: UndoLog): number {
    return (this.#fieldBytes ??= this.#options.entity.measure(log && ((object) => log.preview(object))));
  }

  /** @param rowBytes The size of the tables and index entries. */
  #measure(payer: string, rowBytes: number, log?: UndoLog): void {
    const { command, version } = this.#options;
    // A user near its quota must gain the space that the next command frees, whatever its caller.
    const timeMs = this.#isExact ? 0 : command.time;
    const bytes = this.#weighFields(log) + rowBytes;
    this.#meter = addMeasurement(this.#meter, { bytes, payer, timeMs, version });
  }
}
