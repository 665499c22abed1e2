import { DecoraftError, getErrorMessageWithoutCode, Hasher128 } from '../../base/index.js';
import { type MachineHash, MASTER_MACHINE } from '../../protocol/index.js';
import type { RowView } from '../../rows/index.js';
import { StateDecoder } from '../fields/decoder.js';
import { decodeStored, type YieldToEventLoop } from '../fields/machine-state.js';
import { PIECE_BYTES } from '../fields/state-source.js';
import type { MachineView } from '../machines/machine-views.js';
import { decodeSections, type Section, type SectionData } from '../sections/sections.js';
import {
  BlockWriter,
  CHUNK_BYTES,
  FixedSizeChunker,
  headBytes,
  machineHead,
  sectionChunk,
  snapshotEnd,
  SnapshotReader,
} from './snapshot-stream.js';

export interface ReplicaViewOptions {
  readonly index: number;
  /** The encoded state outside of machines. */
  readonly head: Uint8Array;
  /** The same state as replicas compare it: see `withoutErrorTexts`. */
  readonly comparedHead: Uint8Array;
  /** The saved states of features by name, for their chunks. */
  readonly saved: ReadonlyMap<string, SectionData>;
  /** Sorted by machine ID. */
  readonly states: readonly MachineView[];
  readonly rows: RowView;
  /** Hashes of replicated state that is held elsewhere. */
  readonly externalHashes: readonly MachineHash[];
}

/** Yields all chunks of a section, and adds those that replicas compare to `hasher`. */
function* writeSectionChunks(
  name: string,
  { chunks = [], texts = [] }: SectionData,
  hasher: Hasher128,
): Iterable<Uint8Array> {
  for (const bytes of chunks) {
    hasher.update(bytes);
    yield sectionChunk(name, bytes, true);
  }
  for (const bytes of texts) yield sectionChunk(name, bytes, false);
}

type ViewOutput = { readonly kind: 'chunk'; readonly chunk: Uint8Array } | { readonly kind: 'pause' };

function* takeFull(chunks: FixedSizeChunker): Iterable<ViewOutput> {
  for (let chunk = chunks.full(); chunk; chunk = chunks.full()) yield { kind: 'chunk', chunk };
}

/**
 * The whole state of a replica at one log index, readable while later entries are applied. Can be read only
 * once. Close it unless you read it to its end: until then, commands copy what they change.
 */
export class ReplicaView {
  /** The log index of the last entry included. */
  readonly index: number;
  /** The chunks include the rows, unless these have a checkpoint or are released. */
  readonly rows: RowView;
  readonly #states: readonly MachineView[];
  readonly #hashes: MachineHash[];
  readonly #outputs: Generator<ViewOutput, void>;
  #isComplete = false;
  #isClosed = false;
  /** Why the view was closed before its end, if that is known. */
  #failure: DecoraftError | undefined;

  constructor({ comparedHead, externalHashes, head, index, rows, states, saved }: ReplicaViewOptions) {
    this.index = index;
    this.rows = rows;
    this.#states = states;
    this.#hashes = [...externalHashes];
    this.#outputs = this.#read(head, comparedHead, saved);
  }

  /**
   * The snapshot in chunks of 256 KiB, the last one shorter, each with its own memory. Equal on all replicas
   * that have applied the same log. Leaving the loop early closes the view.
   *
   * @param yieldToEventLoop Awaited after every few milliseconds of work, so that other tasks can run.
   * @throws DecoraftError `InvalidArgument` naming machine and field if a value is not data; the reason
   *   given to {@link close}. The replica is unchanged.
   */
  async *chunks(yieldToEventLoop?: YieldToEventLoop): AsyncGenerator<Uint8Array, void> {
    try {
      for (;;) {
        if (this.#failure) throw this.#failure;
        const output = this.#outputs.next();
        if (output.done === true) return;
        if (output.value.kind === 'chunk') yield output.value.chunk;
        else await yieldToEventLoop?.();
      }
    } catch (thrown) {
      this.close(DecoraftError.from(thrown));
      throw thrown;
    } finally {
      this.close();
    }
  }

  /** Like {@link chunks}, but synchronous. */
  *chunksNow(): Generator<Uint8Array, void> {
    try {
      for (let output = this.#outputs.next(); output.done !== true; output = this.#outputs.next()) {
        if (output.value.kind === 'chunk') yield output.value.chunk;
      }
    } finally {
      this.close();
    }
  }

  /**
   * Returns a hash of every machine's state and, under `MASTER_MACHINE`, of all other state: equal on equal
   * replicas. Reads the unread rest of the view.
   *
   * @param yieldToEventLoop See {@link chunks}.
   * @throws DecoraftError See {@link chunks}; `InvalidArgument` if it was closed early without a reason.
   */
  async hashes(yieldToEventLoop: YieldToEventLoop): Promise<readonly MachineHash[]> {
    this.rows.release();
    for await (const _ of this.chunks(yieldToEventLoop)) await yieldToEventLoop();
    return this.#getHashes();
  }

  /** Like {@link hashes}, but synchronous. */
  hashesNow(): readonly MachineHash[] {
    this.rows.release();
    for (const _ of this.chunksNow()) void _;
    return this.#getHashes();
  }

  /**
   * Closes the view. May be called repeatedly.
   *
   * @param reason Thrown to current and later readers, unless the view is closed already.
   */
  close(reason?: DecoraftError): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#failure = reason;
    this.#outputs.return();
    this.rows.close();
    for (const state of this.#states) state.close();
  }

  #getHashes(): readonly MachineHash[] {
    if (this.#isComplete) return this.#hashes;
    throw new DecoraftError(
      'InvalidArgument',
      'the view of the state was closed before it was read completely',
    );
  }

  *#read(
    head: Uint8Array,
    comparedHead: Uint8Array,
    saved: ReplicaViewOptions['saved'],
  ): Generator<ViewOutput, void> {
    for (const _ of this.rows.writeBack()) yield { kind: 'pause' };
    const { totals } = this.rows;
    const chunks = new FixedSizeChunker(CHUNK_BYTES);
    chunks.add(headBytes(head));
    const others = new Hasher128();
    for (const [name, section] of saved) {
      for (const bytes of writeSectionChunks(name, section, others)) {
        chunks.add(bytes);
        yield* takeFull(chunks);
        yield { kind: 'pause' };
      }
    }
    let unpausedBytes = 0;
    for (const { close, machine, onEncoded, source } of this.#states) {
      const blocks = new BlockWriter();
      const hasher = new Hasher128();
      let stateBytes = 0;
      chunks.add(machineHead(machine));
      for (let bytes = source.next(); bytes; bytes = source.next()) {
        hasher.update(bytes);
        for (const block of blocks.add(bytes)) chunks.add(block);
        yield* takeFull(chunks);
        stateBytes += bytes.length;
        unpausedBytes += bytes.length;
        if (unpausedBytes < PIECE_BYTES) continue;
        unpausedBytes = 0;
        yield { kind: 'pause' };
      }
      for (const block of blocks.end()) chunks.add(block);
      this.#hashes.push({ machine, hash: hasher.update(totals.encodeMachine(machine)).digest() });
      onEncoded?.(stateBytes);
      close();
    }
    // Hashed last: with many sessions, encoding the head has filled the first turn.
    this.#hashes.unshift({ machine: MASTER_MACHINE, hash: others.update(comparedHead).digest() });
    chunks.add(snapshotEnd(totals));
    for (const bytes of this.rows.frames()) {
      chunks.add(bytes);
      yield* takeFull(chunks);
      yield { kind: 'pause' };
    }
    this.#isComplete = true;
    for (let chunk = chunks.full() ?? chunks.rest(); chunk; chunk = chunks.full() ?? chunks.rest()) {
      yield { kind: 'chunk', chunk };
    }
  }
}

/**
 * Passes the chunks of a view on, and ends only after it has read them as a restore would. Keeps
 * neither the bytes nor a second copy of the state.
 *
 * @throws DecoraftError `Internal` if the snapshot could not be restored.
 */
export async function* verifySnapshot(
  chunks: AsyncIterable<Uint8Array>,
  sections: readonly Section[],
): AsyncGenerator<Uint8Array> {
  try {
    const reader = new SnapshotReader(() => new StateDecoder(true));
    for await (const chunk of chunks) {
      reader.push(chunk);
      yield chunk;
    }
    const snapshot = reader.end();
    decodeSections(sections, snapshot);
    for (const { decoder, machine } of snapshot.states)
      decodeStored(decoder, `the machine with ID ${machine}`);
  } catch (cause) {
    if (DecoraftError.from(cause).code !== 'Corrupted') throw cause;
    const message = `discarded a snapshot that would not restore: ${getErrorMessageWithoutCode(cause)}; report this bug`;
    throw new DecoraftError('Internal', message, { cause });
  }
}
