import { DecoraftError } from '../../base/index.js';
import { StateEncoder } from './encoder.js';
import { getParts, isReference } from './object-graph.js';

/** How much of a state is encoded or decoded at once: a few milliseconds of work. */
export const PIECE_BYTES = 32 * 1024;
/** How many values are visited at once to preserve a state. */
const PIECE_VALUES = 20_000;

/**
 * Encodes one machine's state while it is read. All bytes show the state at the moment when the source was
 * created, provided that {@link preserve} or {@link settle} is called before each change.
 */
export class StateSource {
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

  /**
   * Returns the next piece; `undefined` at the end.
   *
   * @throws DecoraftError `InvalidArgument` naming a value that is not data.
   */
  next(): Uint8Array | undefined {
    const ahead = this.#ahead.shift();
    return ahead ? ahead() : this.#encoder?.next(PIECE_BYTES);
  }

  /** Copies one object, so that it may change. */
  preserve(value: object): void {
    this.#guard(() => this.#encoder?.preserve(value));
  }

  /** Encodes or copies the rest at once, so that anything may change. Errors are thrown by {@link next}. */
  settle(): void {
    while (!this.settleSome());
  }

  /** Does a piece of the work of {@link settle}. Returns true if nothing is left. */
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
