/**
 * Divides the size of an entity among those that have written it. Only an encoding shows that size, so a large
 * entity is measured after several commands, whose writers share its growth by the size of their arguments.
 *
 * The numbers in this file are part of the log's semantics: a change needs a new `SEMANTICS_VERSION`.
 */
import type { ByteReader, ByteWriter } from '../../../base/index.js';
import { readMany } from '../../../protocol/index.js';

/** Stands for all principals without quotas. */
export const NO_USER = '';

/** The expected growth by a command, in addition to its arguments. */
const COMMAND_BYTES = 256;
/** An entity is measured when its expected growth reaches this part of its size, or that many bytes. */
const [UNMEASURED_FRACTION, MAX_UNMEASURED_BYTES] = [1 / 16, 16_384];
const MAX_UNMEASURED_MS = 1_000;
/** A writer pays at most this multiple of its expected growth, if another one may have caused it. */
const MAX_SURPRISE = 4;

export type Share = readonly [user: string, bytes: number];

/** Exists from the first command of a user on. Never changes. */
export interface Meter {
  readonly creator: string;
  /** The version of the machine, and the log time, at the last measurement. A time of 0 demands the next. */
  readonly version: number;
  readonly timeMs: number;
  /** Add up to the size at that time. */
  readonly shares: readonly Share[];
  /** The expected growth since then. */
  readonly writes: readonly Share[];
  /** Whether the entity has ever grown far more than expected. Then every command is measured. */
  readonly isErratic: boolean;
}

export interface Measurement extends Pick<Meter, 'timeMs' | 'version'> {
  readonly bytes: number;
}

export function createMeter(creator: string, version: number): Meter {
  return { creator, version, timeMs: 0, shares: [], writes: [], isErratic: false };
}

export function addWrite(meter: Meter, user: string, argumentBytes: number): Meter {
  return { ...meter, writes: [...meter.writes, [user, COMMAND_BYTES + argumentBytes]] };
}

export function needsMeasurement({ isErratic, shares, timeMs, writes }: Meter, nowMs: number): boolean {
  if (isErratic || nowMs - timeMs >= MAX_UNMEASURED_MS) return true;
  return sumBytes(writes) >= Math.min(UNMEASURED_FRACTION * sumBytes(shares), MAX_UNMEASURED_BYTES);
}

/** Charges growth to the recent writers. Freed bytes relieve them first, and then the oldest shares. */
export function addMeasurement(meter: Meter, { bytes, timeMs, version }: Measurement): Meter {
  const { writes } = meter;
  const [growth, expected] = [bytes - sumBytes(meter.shares), sumBytes(writes)];
  const measured = { ...meter, version, timeMs, writes: [] };
  if (growth === 0) return measured;
  const shares = new Map(meter.shares);
  let left = growth;
  const charge = (user: string, amount: number): void => {
    const share = shares.get(user) ?? 0;
    shares.set(user, Math.max(0, share + amount));
    left -= shares.get(user)! - share;
  };
  const isSurprise = expected > 0 && growth > MAX_SURPRISE * expected;
  const isInDoubt = isSurprise && writes.some(([user]) => user !== writes[0]![0]);
  const rate = isInDoubt ? MAX_SURPRISE : growth / expected;
  for (const [user, weight] of writes) charge(user, Math.trunc(rate * weight));
  charge(isInDoubt ? NO_USER : (writes.at(-1)?.[0] ?? NO_USER), left);
  for (const user of left < 0 ? shares.keys() : []) charge(user, left);
  const isErratic = meter.isErratic || (isSurprise && meter.shares.length > 0);
  return { ...measured, isErratic, shares: [...shares].filter(([, share]) => share > 0) };
}

export const sumBytes = (shares: readonly Share[]): number =>
  shares.reduce((sum, [, bytes]) => sum + bytes, 0);

export function writeMeter(writer: ByteWriter, meter: Meter): void {
  writer.text(meter.creator).u32(meter.version).f64(meter.timeMs).u8(Number(meter.isErratic));
  for (const list of [meter.shares, meter.writes]) {
    writer.u32(list.length);
    for (const [user, bytes] of list) writer.text(user).u32(bytes);
  }
}

export function readMeter(reader: ByteReader): Meter {
  const readShares = () => readMany(reader, (): Share => [reader.text(), reader.u32()]);
  return {
    creator: reader.text(),
    version: reader.u32(),
    timeMs: reader.f64(),
    isErratic: reader.u8() === 1,
    shares: readShares(),
    writes: readShares(),
  };
}
