import { DecoraftError, getErrorMessageWithoutCode, Hasher128 } from '../../../base/index.js';
import { type MachineHash, type MachineId, MASTER_MACHINE } from '../../../protocol/index.js';
import type { RowView } from '../../../rows/index.js';
import { MachineDecoder } from '../../state/machine-decoder.js';
import { openMachineState, type YieldToEventLoop } from '../../state/machine-state.js';
import type { AccessObserver } from '../../state/object-graph.js';
import { type MachineStateSource, PIECE_BYTES } from '../../state/state-source.js';
import type { UserCalls } from '../calls/user-calls.js';
import type { RegisteredMachine } from '../machines/registration.js';
import { findShallowCollections } from '../machines/without-rollback.js';
import { decodeSections, type Section, type SectionData } from './sections.js';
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
import { hasLibraries, isDiscarded } from '../../state/evaluations.js';

/** Encoding a larger machine takes seconds. */
const LARGE_BYTES = 32_000_000;

/** The state of one machine in a view. */
export interface MachineView {
  readonly machine: MachineId;
  readonly source: MachineStateSource;
  readonly onEncoded?: (bytes: number) => void;
  readonly close: () => void;
}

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
   * @throws DecoraftError `InvalidArgument` naming machine and field if a value is not data; `Internal` if a
   *   machine's `snapshot()` throws; the reason given to {@link close}. The replica is unchanged.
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
    for (const _ of this.rows.saveDeferred()) yield { kind: 'pause' };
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
 * Passes the chunks of a view on, and ends only after it has read them as a restore would. The machines' own
 * `restore()` methods do not run. Keeps neither the bytes nor a second copy of the state.
 *
 * @throws DecoraftError `Internal` if the snapshot could not be restored.
 */
export async function* verifySnapshot(
  chunks: AsyncIterable<Uint8Array>,
  sections: readonly Section[],
): AsyncGenerator<Uint8Array> {
  try {
    const reader = new SnapshotReader(() => new MachineDecoder(true));
    for await (const chunk of chunks) {
      reader.push(chunk);
      yield chunk;
    }
    const snapshot = reader.end();
    decodeSections(sections, snapshot);
    for (const { decoder, machine } of snapshot.states) decoder.end(`the machine with ID ${machine}`);
  } catch (cause) {
    if (DecoraftError.from(cause).code !== 'Corrupted') throw cause;
    const message = `discarded a snapshot that would not restore: ${getErrorMessageWithoutCode(cause)}; report this bug`;
    throw new DecoraftError('Internal', message, { cause });
  }
}

/** Keeps the open views of one machine unchanged while a transaction runs. */
export interface CopyOnWrite extends AccessObserver {
  /** Must be called before changes that the observer does not see. */
  settle(): void;
}

interface OpenView extends MachineView {
  /** Whether the undo log sees the changes of the machine's commands. */
  readonly isObserved: boolean;
}

/** Open views of machine states. Each must keep showing the state from before the machine's next command. */
export class MachineViews {
  /** Almost always empty. A view is removed when it is settled. */
  readonly #views = new Set<OpenView>();
  /** The size at which each large machine is reported again. */
  readonly #largeBytes = new Map<MachineId, number>();
  readonly #onLarge: (name: string, bytes: number) => void;
  readonly #calls: UserCalls;

  constructor(calls: UserCalls, onLarge: (name: string, bytes: number) => void) {
    this.#calls = calls;
    this.#onLarge = onLarge;
  }

  /** @throws DecoraftError See {@link openMachineState}. */
  open(machine: RegisteredMachine): MachineView {
    const isObserved = machine.isTransactional;
    const findShallow = isObserved ? undefined : findShallowCollections(machine.instance);
    const call = { machine, method: `${machine.name}.snapshot`, isLarge: true };
    let streamingClass: Function | undefined;
    const source = openMachineState(machine, findShallow, (hook) => {
      // A generator cannot move to fresh code, and its libraries may now calculate wrong values.
      if (streamingClass && isDiscarded(streamingClass) && hasLibraries(streamingClass))
        throw new DecoraftError(
          'Cancelled',
          `a call of ${machine.name} was stopped during its snapshot; retry`,
        );
      const result = this.#calls.runLocal(call, hook);
      if (!isDiscarded(machine.instance.constructor)) streamingClass ??= machine.instance.constructor;
      return result;
    });
    const view: OpenView = {
      machine: machine.id,
      source,
      isObserved,
      onEncoded: (bytes) => {
        if (bytes <= (this.#largeBytes.get(machine.id) ?? LARGE_BYTES)) return;
        this.#largeBytes.set(machine.id, 2 * bytes);
        this.#onLarge(machine.name, bytes);
      },
      close: () => {
        source.close();
        this.#views.delete(view);
      },
    };
    if (source.settle) this.#views.add(view);
    return view;
  }

  /** Whether a command would have to wait for {@link settleSome}. */
  get needsSettling(): boolean {
    for (const { isObserved } of this.#views) if (!isObserved) return true;
    return false;
  }

  /** Call it before each command. Returns the observer for its transaction, if the machine has open views. */
  prepareChange(machine: MachineId): CopyOnWrite | undefined {
    if (this.#views.size === 0) return undefined;
    const views = [...this.#views].filter((view) => view.machine === machine);
    if (!views[0]?.isObserved) {
      this.settle(machine);
      return undefined;
    }
    const preserve = (value: object): void => {
      for (const { source } of views) source.preserve?.(value);
    };
    return { read() {}, write: preserve, expose: preserve, settle: () => this.settle(machine) };
  }

  /** Makes the views of a machine independent of it, so that it may change in any way. */
  settle(machine: MachineId): void {
    for (const view of this.#views) {
      if (view.machine !== machine) continue;
      view.source.settle?.();
      this.#views.delete(view);
    }
  }

  /** Does a piece of the work that the next commands would have to do. Returns true if nothing is left. */
  settleSome(): boolean {
    for (const view of this.#views) {
      if (view.isObserved) continue;
      if (view.source.settleSome?.() === false) return false;
      this.#views.delete(view);
    }
    return true;
  }
}
