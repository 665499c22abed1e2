import {
  ByteReader,
  bytesToKey,
  ByteWriter,
  concatBytes,
  DecoraftError,
  Hasher128,
  keyToBytes,
  unknownFormat,
} from '../../base/index.js';
import { type MachineHash, type MachineId, MASTER_MACHINE } from '../../protocol/index.js';
import { RowTotals } from '../../rows/index.js';
import { StateDecoder } from '../fields/decoder.js';
import { toEnded } from '../sessions/sessions.js';
import {
  decodeHead,
  EMPTY_HEAD,
  encodeHead,
  type ReplicaSnapshotHeader,
  withoutErrorTexts,
} from './replica-snapshot.js';
import { getSection, type Section } from '../sections/sections.js';

/**
 * The snapshot format, a stream: the format byte, the head with its length, the chunks of sections, and the
 * state of every machine, sorted by ID. The byte 0 ends them, followed by the totals of the rows with their
 * length. The rest of the stream is the frames of the rows, unless files have them.
 *
 * A chunk is the byte 2, or 3 if replicas do not compare it, then the name of its section and its bytes, with a
 * length each. A machine is the byte 1, its ID, and blocks with a length each; an empty block ends it, so
 * its length need not be known in advance.
 */
const FORMAT = 12;
const END = 0;
const MACHINE = 1;
const SECTION_CHUNK = 2;
const SECTION_TEXTS = 3;

/** The size of every snapshot chunk except the last. */
export const CHUNK_BYTES = 256 * 1024;
/**
 * The size of every block except a machine's last. Block boundaries are part of the snapshot, so the size is
 * fixed.
 */
const BLOCK_BYTES = 128 * 1024;

export const headBytes = (head: Uint8Array): Uint8Array =>
  new ByteWriter(head.length + 8).u8(FORMAT).bytes(head).finish();

export const sectionChunk = (name: string, chunk: Uint8Array, isCompared: boolean): Uint8Array =>
  new ByteWriter(chunk.length + 64)
    .u8(isCompared ? SECTION_CHUNK : SECTION_TEXTS)
    .bytes(keyToBytes(name))
    .bytes(chunk)
    .finish();

export const machineHead = (machine: MachineId): Uint8Array =>
  new ByteWriter(8).u8(MACHINE).u32(machine).finish();

const machineEnd = (): Uint8Array => new ByteWriter(4).u32(0).finish();

export const snapshotEnd = (totals = new RowTotals()): Uint8Array =>
  new ByteWriter().u8(END).bytes(totals.encode()).finish();

/** Collects bytes and returns them in arrays of a fixed length. */
export class FixedSizeChunker {
  readonly #length: number;
  readonly #pieces: Uint8Array[] = [];
  #pendingBytes = 0;

  constructor(length: number) {
    this.#length = length;
  }

  add(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    this.#pieces.push(bytes);
    this.#pendingBytes += bytes.length;
  }

  /** Returns the next full array, with its own memory; `undefined` if there are not enough bytes. */
  full(): Uint8Array | undefined {
    return this.#pendingBytes >= this.#length ? this.#cut(this.#length) : undefined;
  }

  /** Returns the remaining bytes; `undefined` if there are none. */
  rest(): Uint8Array | undefined {
    return this.#pendingBytes > 0 ? this.#cut(this.#pendingBytes) : undefined;
  }

  #cut(length: number): Uint8Array {
    const cut = new Uint8Array(length);
    let at = 0;
    let used = 0;
    for (const [number, piece] of this.#pieces.entries()) {
      const taken = piece.subarray(0, length - at);
      cut.set(taken, at);
      at += taken.length;
      if (taken.length < piece.length) {
        this.#pieces[number] = piece.subarray(taken.length);
        break;
      }
      used = number + 1;
      if (at === length) break;
    }
    this.#pieces.splice(0, used);
    this.#pendingBytes -= length;
    return cut;
  }
}

/** Splits a machine's state into blocks. */
export class BlockWriter {
  readonly #chunker = new FixedSizeChunker(BLOCK_BYTES);

  *add(bytes: Uint8Array): Iterable<Uint8Array> {
    this.#chunker.add(bytes);
    for (let block = this.#chunker.full(); block; block = this.#chunker.full()) yield asBlock(block);
  }

  *end(): Iterable<Uint8Array> {
    const rest = this.#chunker.rest();
    if (rest) yield asBlock(rest);
    yield machineEnd();
  }
}

const asBlock = (bytes: Uint8Array): Uint8Array => new ByteWriter(bytes.length + 4).bytes(bytes).finish();

/** The state of one machine in a snapshot that was read. */
export interface StoredMachine {
  readonly machine: MachineId;
  readonly decoder: StateDecoder;
}

/** The replicated state of a group at one log index. */
export interface ReplicaSnapshot extends ReplicaSnapshotHeader {
  /** Sorted by machine ID, since nodes may register machines in any order. */
  readonly states: readonly StoredMachine[];
  readonly rows: RowTotals;
}

/** Returns the decoder for the state of a machine; `undefined` to only check the state. */
type CreateDecoder = (machine: MachineId) => StateDecoder | undefined;

/** Receives the next of a section's chunks: see `SectionData`. */
export type OnSectionChunk = (name: string, chunk: Uint8Array, isCompared: boolean) => void;

/** Reads a snapshot from its chunks, however they are split. Decodes states while they arrive. */
export class SnapshotReader {
  readonly #parser: Parser<ReplicaSnapshot>;
  readonly #onFrames: ((bytes: Uint8Array) => void) | undefined;
  #step: IteratorResult<number, ReplicaSnapshot>;
  /** Bytes that are not parsed yet. */
  #pending: Uint8Array[] = [];
  #pendingBytes = 0;

  constructor(
    createDecoder: CreateDecoder,
    onChunk?: OnSectionChunk,
    onFrames?: (bytes: Uint8Array) => void,
  ) {
    this.#onFrames = onFrames;
    this.#parser = parse(createDecoder, onChunk);
    this.#step = this.#parser.next();
  }

  /**
   * Adds a chunk, which is copied.
   *
   * @throws DecoraftError `Corrupted`
   */
  push(chunk: Uint8Array): void {
    // Not `chunk.slice()`: for a Buffer, that is a view.
    this.#pending.push(new Uint8Array(chunk));
    this.#pendingBytes += chunk.length;
    while (this.#step.done !== true && this.#step.value <= this.#pendingBytes) {
      this.#step = this.#parser.next(this.#take(this.#step.value));
    }
    if (this.#step.done !== true || this.#step.value.rows.bytes === 0) return;
    const frames = this.#take(this.#pendingBytes);
    this.#onFrames?.(frames);
  }

  /**
   * Returns the snapshot after the last chunk was added.
   *
   * @throws DecoraftError `Corrupted`
   */
  end(): ReplicaSnapshot {
    if (this.#step.done !== true) throw corrupted(`the last ${this.#step.value} bytes are missing`);
    if (this.#pendingBytes > 0) throw corrupted(`${this.#pendingBytes} extra bytes after the end`);
    return this.#step.value;
  }

  #take(length: number): Uint8Array {
    const [first] = this.#pending;
    const bytes = first && this.#pending.length === 1 ? first : concatBytes(this.#pending);
    this.#pending = bytes.length > length ? [bytes.subarray(length)] : [];
    this.#pendingBytes = bytes.length - length;
    return bytes.subarray(0, length);
  }
}

/**
 * Decodes the head from the first bytes of a snapshot. @throws DecoraftError if they are too few or invalid.
 */
export function decodeSnapshotHead(beginning: Uint8Array): ReturnType<typeof decodeHead> {
  const reader = new ByteReader(beginning);
  checkFormat(reader.u8());
  return decodeHead(reader.bytes());
}

/** Reads only as many chunks as the head needs. @throws DecoraftError `Corrupted`, `Unimplemented` */
export async function readSnapshotHead(chunks: AsyncIterable<Uint8Array>): Promise<ReplicaSnapshotHeader> {
  let read: Uint8Array = new Uint8Array();
  for await (const chunk of chunks) {
    read = concatBytes([read, chunk]);
    if (read.length >= PREFIX_BYTES && read.length >= endOfHead(read)) return decodeSnapshotHead(read);
  }
  throw corrupted('it ends within its head');
}

class MachineHasher extends StateDecoder {
  readonly hasher = new Hasher128();

  override push(bytes: Uint8Array): void {
    this.hasher.update(bytes);
  }
}

/**
 * Returns the hashes that the view of a snapshot had: see `ReplicaView.hashes`. Needs no machines, and keeps
 * no state in memory.
 *
 * @throws DecoraftError `Corrupted`
 */
export async function hashSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<readonly MachineHash[]> {
  const others = new Hasher128();
  const reader = new SnapshotReader(
    () => new MachineHasher(),
    (_name, chunk, isCompared) => isCompared && others.update(chunk),
  );
  for await (const chunk of chunks) reader.push(chunk);
  const { rows, states, ...head } = reader.end();
  return [
    { machine: MASTER_MACHINE, hash: others.update(encodeHead(withoutErrorTexts(head))).digest() },
    ...states.map(({ decoder, machine }) => ({
      machine,
      hash: (decoder as MachineHasher).hasher.update(rows.encodeMachine(machine)).digest(),
    })),
  ];
}

type Parser<Result> = Generator<number, Result, Uint8Array>;

/** Each `yield` requests a number of bytes and returns them. */
function* parse(createDecoder: CreateDecoder, onChunk?: OnSectionChunk): Parser<ReplicaSnapshot> {
  checkFormat(yield* byte());
  const head = decodeHead(yield* sized());
  const states: StoredMachine[] = [];
  let tag = yield* byte();
  for (; tag === SECTION_CHUNK || tag === SECTION_TEXTS; tag = yield* byte()) {
    const name = bytesToKey(yield* sized());
    const chunk = yield* sized();
    if (!head.sections.has(name)) throw corrupted('a chunk belongs to no section');
    onChunk?.(name, chunk, tag === SECTION_CHUNK);
  }
  for (; tag !== END; tag = yield* byte()) {
    if (tag !== MACHINE) throw corrupted(`unexpected byte ${tag} before a machine`);
    const machine = new ByteReader(yield 4).u32() as MachineId;
    if (machine <= (states.at(-1)?.machine ?? -1)) throw corrupted(`machine ${machine} is out of order`);
    states.push(yield* storedMachine(machine, createDecoder(machine)));
  }
  return { ...head, states, rows: RowTotals.decode(yield* sized()) };
}

function* byte(): Parser<number> {
  return new ByteReader(yield 1).u8();
}

function* sized(): Parser<Uint8Array> {
  return yield new ByteReader(yield 4).u32();
}

function* storedMachine(machine: MachineId, given: StateDecoder | undefined): Parser<StoredMachine> {
  const decoder = given ?? new StateDecoder(true);
  for (let block = yield* sized(); block.length > 0; block = yield* sized()) decoder.push(block);
  return { machine, decoder };
}

function checkFormat(format: number): void {
  if (format !== FORMAT) throw unknownFormat('the snapshot', 'snapshot', format);
}

function corrupted(what: string): DecoraftError {
  return new DecoraftError('Corrupted', `cannot read the snapshot: ${what}`);
}

/** The size of the format byte and the length of the head. */
const PREFIX_BYTES = 5;

/**
 * Converts a snapshot for a group that is restored elsewhere, without its clients. Changes the index, removes
 * subscriptions with their events, and marks all sessions as ended, so that machines release what they hold
 * for them; clients receive `SessionExpired`. Machine states are passed through unchanged. Timers stay: they
 * belong to the machines and follow log time, which continues where it was. Each section converts itself.
 *
 * @param index The index of the restored group, at least that of the snapshot.
 * @param edit Makes further changes to the head.
 * @throws DecoraftError `Corrupted`; `Unimplemented` for another format; `InvalidArgument` if `index` is too
 *   low.
 */
export async function* removeSessions(
  chunks: AsyncIterable<Uint8Array>,
  index: number,
  sections: readonly Section[],
  edit = (head: ReplicaSnapshotHeader): ReplicaSnapshotHeader => head,
): AsyncGenerator<Uint8Array> {
  const waiting: Uint8Array[] = [];
  let bytes = 0;
  let end: number | undefined;
  let isHead = true;
  for await (const chunk of chunks) {
    if (!isHead) {
      yield chunk;
      continue;
    }
    waiting.push(chunk);
    bytes += chunk.length;
    end ??= bytes < PREFIX_BYTES ? undefined : endOfHead(concatBytes(waiting));
    if (end === undefined || bytes < end) continue;
    isHead = false;
    const read = concatBytes(waiting);
    yield convertHead(edit(decodeHead(read.subarray(PREFIX_BYTES, end))), index, sections);
    if (bytes > end) yield read.subarray(end);
  }
  if (isHead) throw new DecoraftError('Corrupted', 'cannot read the snapshot: it ends within its head');
}

function endOfHead(read: Uint8Array): number {
  const reader = new ByteReader(read);
  checkFormat(reader.u8());
  return PREFIX_BYTES + reader.u32();
}

function convertHead(before: ReplicaSnapshotHeader, index: number, owners: readonly Section[]): Uint8Array {
  if (index < before.index) {
    throw new DecoraftError(
      'InvalidArgument',
      `a snapshot at index ${before.index} cannot be restored at the lower index ${index}`,
    );
  }
  const sessions = before.sessions.map(toEnded);
  const sections = new Map(
    Array.from(before.sections, ([name, bytes]) => [
      name,
      getSection(owners, name).convertForRestore?.(bytes, index) ?? bytes,
    ]),
  );
  return headBytes(
    encodeHead({ ...before, index, sessions, subscriptions: EMPTY_HEAD.subscriptions, sections }),
  );
}
