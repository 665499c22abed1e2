/**
 * Divides the size of an entity among those that have written it. A measurement visits the whole state, so
 * the writers of a large entity share the growth of several commands, each up to its allowance. A command that
 * takes the entity beyond all allowances has caused the excess itself, and pays for it at once.
 *
 * The numbers in this file are part of the log's semantics: a change needs a new `SEMANTICS_VERSION`.
 */
import type { ByteReader, ByteWriter } from '../../../base/index.js';
import { readMany } from '../../../protocol/index.js';

/** Stands for all principals without quotas. */
export const NO_USER = '';

/** The allowance of any command. */
const COMMAND_BYTES = 384;
/** The further allowance for each byte of a command's arguments. */
const ARGUMENT_FACTOR = 4;
/** An entity is measured when the allowances reach this part of its size. */
const UNMEASURED_FRACTION = 1 / 16;
/** A large entity is measured earlier, when the allowances reach this many bytes. */
const MAX_UNMEASURED_BYTES = 32_768;
const MAX_UNMEASURED_MS = 1_000;

export type Share = readonly [user: string, bytes: number];

/** Exists from the first command of a user on. Never changes. */
export interface Meter {
  readonly creator: string;
  /** The version of the machine, and the log time, at the last measurement. A time of 0 demands the next. */
  readonly version: number;
  readonly timeMs: number;
  /** Add up to the size at that time. */
  readonly shares: readonly Share[];
  /** The allowances of the commands since then. */
  readonly writes: readonly Share[];
}

export interface Measurement extends Pick<Meter, 'timeMs' | 'version'> {
  readonly bytes: number;
  /** Pays for the growth beyond all allowances. */
  readonly payer: string;
}

export function createMeter(creator: string, version: number): Meter {
  return { creator, version, timeMs: 0, shares: [], writes: [] };
}

export function addWrite(meter: Meter, user: string, argumentBytes: number): Meter {
  return { ...meter, writes: [...meter.writes, [user, COMMAND_BYTES + ARGUMENT_FACTOR * argumentBytes]] };
}

export function needsMeasurement({ shares, timeMs, writes }: Meter, nowMs: number): boolean {
  if (nowMs - timeMs >= MAX_UNMEASURED_MS) return true;
  return sumBytes(writes) >= Math.min(UNMEASURED_FRACTION * sumBytes(shares), MAX_UNMEASURED_BYTES);
}

/** Charges growth to the recent writers. Freed bytes relieve them first, and then the oldest shares. */
export function addMeasurement(meter: Meter, { bytes, payer, timeMs, version }: Measurement): Meter {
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

export const sumBytes = (shares: readonly Share[]): number =>
  shares.reduce((sum, [, bytes]) => sum + bytes, 0);

export function writeMeter(writer: ByteWriter, meter: Meter): void {
  writer.text(meter.creator).u32(meter.version).f64(meter.timeMs);
  for (const list of [meter.shares, meter.writes]) {
    writer.u32(list.length);
    for (const [user, bytes] of list) writer.text(user).u53(bytes);
  }
}

export function readMeter(reader: ByteReader): Meter {
  const readShares = () => readMany(reader, (): Share => [reader.text(), reader.u53()]);
  return {
    creator: reader.text(),
    version: reader.u32(),
    timeMs: reader.f64(),
    shares: readShares(),
    writes: readShares(),
  };
}
