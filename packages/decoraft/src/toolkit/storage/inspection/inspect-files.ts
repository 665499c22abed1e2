import { dirname, join } from 'node:path';
import { DecoraftError } from '../../base/index.js';
import { type DiskFile, readAll } from '../disk.js';
import { corrupted, systemCode } from '../errors.js';
import type { LogView } from '../log/log-view.js';
import { LogIndexBuilder, type RecoveredLog } from '../log/recovery.js';
import { decodeSegmentHeader, FORMAT_VERSION, SEGMENT_HEADER_BYTES, segmentPath } from '../log/segment.js';
import {
  asCorruption,
  type FoundSegment,
  readSeal,
  readSegment,
  type RecoverySource,
  scanSegment,
  type StartedSegment,
} from '../log/segment-reader.js';
import { getPathKind, readOnlyDisk } from '../node-disk.js';
import { verifyRowFiles } from '../rows/row-files.js';
import { getFolderPath } from '../rows/row-folders.js';
import {
  locateData,
  locateSnapshot,
  parseSnapshotName,
  readData,
  type SnapshotHeader,
  type SnapshotPosition,
} from '../snapshots/snapshot-file.js';
import type {
  Check,
  Damage,
  InspectedSegment,
  InspectedSnapshot,
  SegmentState,
} from './inspect-directory.js';

/** Collects damage, each file and byte once. */
export class DamageCollector {
  readonly all: Damage[] = [];

  /** Whether `file` is damaged. */
  isIn(file: string): boolean {
    return this.all.some((damage) => damage.file === file);
  }

  add(damage: Damage): void {
    const isKnown = this.all.some(({ file, offset }) => file === damage.file && offset === damage.offset);
    if (!isKnown) this.all.push(damage);
  }

  /**
   * Returns the result of `read`, or `undefined` after recording the damage it finds. Rethrows other errors.
   */
  async catchDamage<Result>(read: () => Result | Promise<Result>): Promise<Result | undefined> {
    try {
      return await read();
    } catch (error) {
      const damage = damageIn(error);
      if (!damage) throw error;
      this.add(damage);
      return undefined;
    }
  }
}

/**
 * Returns the damage that `read` finds, including a missing file; `undefined` if there is none. Rethrows
 * other errors.
 */
async function findDamage(read: () => Promise<unknown>): Promise<Damage | undefined> {
  try {
    await read();
    return undefined;
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return { file: '', offset: 0, problem: 'the file is missing' };
    const damage = damageIn(error);
    if (damage) return damage;
    throw error;
  }
}

function damageIn(error: unknown): Damage | undefined {
  if (!(error instanceof DecoraftError) || error.code !== 'Corrupted') return undefined;
  const { file = '', offset = 0, problem = error.message } = (error.data ?? {}) as Partial<Damage>;
  return { file, offset, problem };
}

/** A segment and its state. */
interface ClassifiedSegment {
  readonly found: FoundSegment;
  readonly state: SegmentState | undefined;
  /** End of its last record; `undefined` if unknown. */
  readonly end: number | undefined;
}

/**
 * Finds all segment files. Omits headers that are damaged or of another segment, and files that were removed
 * meanwhile: {@link recoverLog} reports what that means.
 */
export async function findSegments(
  source: RecoverySource,
  sequences: readonly number[],
): Promise<readonly FoundSegment[]> {
  const found: FoundSegment[] = [];
  for (const sequence of sequences.toSorted((left, right) => left - right)) {
    const segment = await findSegment(source, sequence);
    if (segment) found.push(segment);
  }
  return found;
}

async function findSegment(source: RecoverySource, sequence: number): Promise<FoundSegment | undefined> {
  const path = segmentPath(source.directory, sequence);
  try {
    const { bytes, content } = await readSegment(source, path, 0, SEGMENT_HEADER_BYTES);
    const header = decodeSegmentHeader(content, source.salt);
    const isOwn = header?.sequence === sequence && header.formatVersion === FORMAT_VERSION;
    return { sequence, path, bytes, header: isOwn ? header : undefined };
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return undefined;
    throw error;
  }
}

/**
 * Inspects each segment. If `read` is given, reads all records and calls it with the size of each file. A
 * segment that its node frees meanwhile, because a snapshot covers it, is reported as `free` and not as
 * damaged.
 */
export async function inspectSegments(
  source: RecoverySource,
  found: readonly FoundSegment[],
  recovered: RecoveredLog | undefined,
  damages: DamageCollector,
  read: ((bytes: number) => void) | undefined,
): Promise<readonly InspectedSegment[]> {
  const builder = new LogIndexBuilder();
  const segments: InspectedSegment[] = [];
  let readSegments = 0;
  for (const [at, segment] of found.entries()) {
    let classified = await classifySegment(source, segment, found[at + 1], recovered, damages);
    if (read && isNeeded(classified)) {
      const damage = await findDamage(() => verify(source, classified, builder));
      if (damage && !(await isStillThere(source, segment))) classified = { ...classified, state: 'free' };
      else if (damage) damages.add(damage);
      else readSegments++;
      read(segment.bytes);
    }
    segments.push(describe(classified, damages, read !== undefined));
  }
  if (recovered?.last && readSegments === recovered.last.header.sequence - recovered.oldestSequence + 1) {
    await damages.catchDamage(() => compareWithSeals(source, recovered, builder));
  }
  return segments;
}

/** A freed segment loses its header before anything else is written to its file. */
async function isStillThere(source: RecoverySource, { header, sequence }: FoundSegment): Promise<boolean> {
  const now = await findSegment(source, sequence);
  return now?.header !== undefined && now.header.firstIndex === header?.firstIndex;
}

async function classifySegment(
  source: RecoverySource,
  found: FoundSegment,
  nextSegment: FoundSegment | undefined,
  recovered: RecoveredLog | undefined,
  damages: DamageCollector,
): Promise<ClassifiedSegment> {
  const { header, sequence } = found;
  const last = recovered?.last;
  if (recovered && sequence < recovered.oldestSequence) return { found, state: 'free', end: undefined };
  if (recovered && sequence === last?.header.sequence) return { found, state: 'open', end: last.end };
  if (recovered && sequence > (last?.header.sequence ?? 0))
    return { found, state: 'prepared', end: undefined };
  if (!header || !isStarted(found)) return { found, state: undefined, end: undefined };
  const end =
    nextSegment?.header && nextSegment.sequence === sequence + 1 ? nextSegment.header.previousEnd : undefined;
  if (end === undefined) return { found, state: 'open', end: undefined };
  const seal = await damages.catchDamage(() => readSeal(source, found, end));
  return { found, state: seal || recovered?.unsealed?.sequence !== sequence ? 'sealed' : 'unsealed', end };
}

function isNeeded({ found, state }: ClassifiedSegment): boolean {
  return isStarted(found) && state !== 'free' && state !== 'prepared';
}

/** Reads all records of a segment and adds them to those of earlier segments. */
async function verify(
  source: RecoverySource,
  { end, found }: ClassifiedSegment,
  builder: LogIndexBuilder,
): Promise<void> {
  const { header, path, sequence } = found;
  if (!header) return;
  const { content } = await readSegment(source, path);
  const scanned = scanSegment({ path, sequence, content }, source.salt, end);
  if (end !== undefined && scanned.end !== end) throw corrupted(path, scanned.end, 'the record is damaged');
  builder.beginSegment(sequence, header.firstIndex);
  for (const { items, position } of scanned.records) {
    asCorruption(path, position, () => builder.apply(items, position));
  }
}

/** Checks that the records match the seals. */
function compareWithSeals(
  { directory }: RecoverySource,
  { content, index }: RecoveredLog,
  builder: LogIndexBuilder,
): void {
  const read = builder.finish();
  const isSame =
    read !== undefined &&
    read.lastIndex === content.lastIndex &&
    read.beginning.index === content.beginning.index &&
    JSON.stringify(read.terms.runs) === JSON.stringify(content.terms.runs);
  if (isSame) return;
  const file = segmentPath(directory, index.current?.sequence ?? 1);
  throw corrupted(file, 0, 'the records of the log do not match the seals of its segments');
}

function describe(
  { end, found, state }: ClassifiedSegment,
  damages: DamageCollector,
  isVerified: boolean,
): InspectedSegment {
  const { bytes, header, path, sequence } = found;
  const isUsed = state === 'sealed' || state === 'unsealed' || state === 'open';
  return {
    sequence,
    file: path,
    fileBytes: bytes,
    state,
    usedBytes: isUsed ? (end ?? 0) : 0,
    firstIndex: isUsed ? header?.firstIndex : undefined,
    check: damages.isIn(path) || state === undefined ? 'damaged' : toCheck(state, isVerified),
  };
}

function toCheck(state: SegmentState, isVerified: boolean): Check {
  if (state === 'free') return 'none';
  if (state === 'sealed') return isVerified ? 'all' : 'ends';
  return 'all';
}

function isStarted(segment: FoundSegment): segment is StartedSegment {
  return segment.header !== undefined;
}

const BEGINNING_BYTES = 1 << 20;

export interface SnapshotsToInspect {
  readonly directory: string;
  readonly names: readonly string[];
  /** The log; `undefined` if it cannot be read. */
  readonly log: LogView | undefined;
  readonly damages: DamageCollector;
  /** Called with the number of bytes read. Without it, reads only as much as a start does. */
  readonly read: ((bytes: number) => void) | undefined;
}

/**
 * Inspects all snapshots, newest first. Omits those that were removed meanwhile, because newer ones exist
 * then.
 */
export async function inspectSnapshots(options: SnapshotsToInspect): Promise<readonly InspectedSnapshot[]> {
  const { directory, log, names, read } = options;
  const places = names
    .map((name) => ({ name, place: parseSnapshotName(name) }))
    .filter((named): named is { name: string; place: SnapshotPosition } => named.place !== undefined)
    .toSorted((left, right) => right.place.index - left.place.index || right.place.term - left.place.term);
  const snapshots: InspectedSnapshot[] = [];
  let hasUsable = false;
  for (const { name, place } of places) {
    const counts = log?.term(place.index) === place.term;
    const readsData = read !== undefined || (counts && !hasUsable);
    const snapshot = await inspectOne(join(directory, name), { place, counts, readsData }, options);
    if (!snapshot) continue;
    hasUsable ||= counts && snapshot.check === 'all';
    snapshots.push(snapshot);
  }
  return snapshots;
}

/** Reads the first bytes of an intact snapshot's data, at most 1 MiB. */
export async function readBeginning(path: string): Promise<Uint8Array> {
  const file = await readOnlyDisk.open(path, 'existing');
  try {
    const { dataAt, header } = await locateData(file, path, await file.size());
    return await readAll(file, dataAt, Math.min(header.dataBytes, BEGINNING_BYTES));
  } finally {
    await file.close();
  }
}

interface SnapshotToInspect {
  readonly place: SnapshotPosition;
  readonly counts: boolean;
  /** Whether to read its data, too. */
  readonly readsData: boolean;
}

async function inspectOne(
  path: string,
  { counts, readsData, place }: SnapshotToInspect,
  { damages, read }: SnapshotsToInspect,
): Promise<InspectedSnapshot | undefined> {
  const file = await openIfExists(path);
  if (!file) return undefined;
  try {
    const fileBytes = await file.size();
    const located = await damages.catchDamage(() => locateSnapshot(file, path, place));
    if (located && readsData) {
      await damages.catchDamage(async () => {
        for await (const piece of readData(file, path, located)) read?.(piece.length);
      });
    }
    const hasRows =
      located && (await damages.catchDamage(() => inspectRows(path, located.header, readsData)));
    if (hasRows === false) return undefined;
    const check = damages.isIn(path) || !hasRows ? 'damaged' : readsData ? 'all' : 'ends';
    const { configuration } = located?.header ?? {};
    return { file: path, fileBytes, ...place, ...(configuration && { configuration }), counts, check };
  } finally {
    await file.close();
  }
}

/** Returns false if a running node has removed the snapshot meanwhile. */
async function inspectRows(
  path: string,
  { files, folder }: SnapshotHeader,
  readsData: boolean,
): Promise<boolean> {
  try {
    await verifyRowFiles(readOnlyDisk, getFolderPath(dirname(path), folder), files, readsData);
    return true;
  } catch (error) {
    if (await getPathKind(path)) throw error;
    return false;
  }
}

async function openIfExists(path: string): Promise<DiskFile | undefined> {
  try {
    return await readOnlyDisk.open(path, 'existing');
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return undefined;
    throw error;
  }
}
