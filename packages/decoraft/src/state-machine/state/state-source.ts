import { ByteWriter, DecoraftError, getErrorMessageWithoutCode, runUserCode } from '../../base/index.js';
import { encodeState, StateEncoder } from './encoder.js';
import { TAG } from './format.js';
import { getParts, isReference } from './object-graph.js';

/** How much of a state is encoded or decoded at once: a few milliseconds of work. */
export const PIECE_BYTES = 32 * 1024;
/** How many values are visited at once to preserve a state. */
const PIECE_VALUES = 20_000;

/**
 * Encodes one machine's state while it is read. All bytes show the state at the moment when the source was
 * created, provided that {@link preserve} or {@link settle} is called before each change.
 */
export interface MachineStateSource {
  /**
   * Returns the next piece; `undefined` at the end.
   *
   * @throws DecoraftError `InvalidArgument` naming a value that is not data, `Internal` if the machine's own
   *   code throws.
   */
  next(): Uint8Array | undefined;
  /**
   * Copies one object, so that it may change. Missing if the source does not depend on the machine's objects.
   */
  preserve?(value: object): void;
  /** Encodes or copies the rest at once, so that anything may change. Errors are thrown by {@link next}. */
  settle?(): void;
  /** Does a piece of the work of {@link settle}. Returns true if nothing is left. */
  settleSome?(): boolean;
  /** Stops early. */
  close(): void;
}

/** Encodes a state piece by piece. */
export class StateSource implements MachineStateSource {
  #encoder: StateEncoder | undefined;
  /** Pieces encoded in advance. The last one may throw the error that ended the encoding. */
  #ahead: (() => Uint8Array | undefined)[] = [];
  /** Settles by copying, which is much faster than encoding if most objects need no copy. */
  readonly #copying: Iterator<void> | undefined;

  /**
   * @param findShallow See `findShallowCollections`. If given, nothing may change before {@link
   * settle}.
   */
  constructor(state: unknown, where: string, findShallow?: () => Iterable<object>) {
    this.#encoder = new StateEncoder(state, where);
    this.#copying = findShallow && this.#copy(state, findShallow);
  }

  next(): Uint8Array | undefined {
    const ahead = this.#ahead.shift();
    return ahead ? ahead() : this.#encoder?.next(PIECE_BYTES);
  }

  preserve(value: object): void {
    this.#guard(() => this.#encoder?.preserve(value));
  }

  settle(): void {
    while (!this.settleSome());
  }

  settleSome(): boolean {
    let isDone = false;
    this.#guard(() => (this.#copying ? (isDone = this.#copying.next().done === true) : this.#encodeAhead()));
    return isDone || this.#encoder === undefined;
  }

  close(): void {
    this.#encoder = undefined;
    this.#ahead = [];
  }

  /** Preserves every object of the state, except the elements of shallow collections. */
  *#copy(state: unknown, findShallow: () => Iterable<object>): Generator<void> {
    const shallow = new Set(findShallow());
    const objects = new Set(isReference(state) ? [state] : []);
    let visited = 0;
    // The set grows during the traversal.
    for (const object of objects) {
      this.#encoder?.preserve(object);
      if (!shallow.has(object)) {
        for (const part of getParts(object)) {
          if (isReference(part)) objects.add(part);
          if (++visited % PIECE_VALUES === 0) yield;
        }
      }
    }
  }

  #encodeAhead(): void {
    const piece = this.#encoder?.next(PIECE_BYTES);
    if (piece) this.#ahead.push(() => piece);
    else this.#encoder = undefined;
  }

  /** An error belongs to the reader of the snapshot, not to the command that is about to run. */
  #guard(work: () => void): void {
    try {
      work();
    } catch (thrown) {
      this.#encoder = undefined;
      this.#ahead.push(() => {
        throw DecoraftError.from(thrown);
      });
    }
  }
}

type Chunk = IteratorResult<unknown, unknown>;
export type ChunkIterator = Iterator<unknown>;

/**
 * Streams the chunks of a machine's own generator. The first chunk is requested immediately, so that the code
 * before the first `yield` runs at the moment of the snapshot.
 */
export class StreamSource implements MachineStateSource {
  readonly #name: string;
  readonly #chunks: ChunkIterator;
  readonly #limit: LimitHook;
  readonly #onError: ((thrown: unknown) => void) | undefined;
  #first: { readonly chunk: Uint8Array | undefined } | undefined;
  #isFirst = true;
  #hasEnded = false;

  /**
   * @param name The name of the machine.
   * @throws DecoraftError See {@link next}, for errors in the first chunk.
   */
  constructor(chunks: ChunkIterator, name: string, limit = NO_LIMIT, onError?: (thrown: unknown) => void) {
    this.#limit = limit;
    this.#onError = onError;
    this.#name = name;
    this.#chunks = chunks;
    this.#first = { chunk: this.#requestChunk() };
  }

  next(): Uint8Array | undefined {
    const first = this.#first;
    this.#first = undefined;
    return first ? first.chunk : this.#requestChunk();
  }

  close(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    try {
      this.#chunks.return?.();
    } catch {
      // Closing it anyway.
    }
  }

  #requestChunk(): Uint8Array | undefined {
    if (this.#hasEnded) return undefined;
    let hasStarted = false;
    const pull = () => {
      // The limits give a call another try after a pause of the process, but a stopped generator cannot continue.
      if (hasStarted) throw new Error('the process was paused while it ran');
      hasStarted = true;
      return runUserCode(() => this.#chunks.next());
    };
    try {
      return this.#encode(this.#limit(pull));
    } catch (cause) {
      return this.#fail(cause);
    }
  }

  #encode({ done, value }: Chunk): Uint8Array | undefined {
    const writer = new ByteWriter(64);
    const isFirst = this.#isFirst;
    this.#isFirst = false;
    if (isFirst) writer.u8(TAG.stream);
    if (done === true) {
      this.#hasEnded = true;
      return isFirst ? writer.finish() : undefined;
    }
    return writer.bytes(encodeState(value, `${this.#name}.snapshot()`)).finish();
  }

  #fail(cause: unknown): never {
    this.#onError?.(cause);
    this.close();
    if (cause instanceof DecoraftError) throw cause;
    throw new DecoraftError(
      'Internal',
      `${this.#name}.snapshot() threw: ${getErrorMessageWithoutCode(cause)}`,
      { cause },
    );
  }
}

/** Runs the `snapshot()` of a machine, or its next chunk, with the limits of a call. */
type LimitHook = <Result>(hook: () => Result) => Result;

export const NO_LIMIT: LimitHook = (hook) => hook();
