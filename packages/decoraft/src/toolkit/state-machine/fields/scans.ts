/**
 * # Elements without proxies
 *
 * In `this.cards.find((card) => card.id === id)`, the generator has proved that the callback only reads `id`. If that
 * is a primitive, the callback can receive the stored card, and the undo log traces the read on its behalf.
 *
 * The digest names an object by the path on which the command has first reached it, and must not depend on a proof. So
 * {@link Scans} keeps the place of each such element, in case the command reaches it again.
 */
import type { MethodProof } from '../../protocol/index.js';
import { getKind, isReference, type Properties } from './object-graph.js';
import { hashFunction } from './proofs.js';
import type { Handler, Recorder } from './proxies/handler.js';
import { ACCESS } from './read-trace.js';

/** Finding the proof of a callback costs about as much as the proxies of this many elements. */
const MIN_LENGTH = 4;
/** These two limit the memory and the time that the places take. Beyond them, each element gets its proxy. */
const MAX_ELEMENTS = 2 ** 17;
const MAX_SEARCHES = 16;

/** The elements that one command has passed to scans. */
export class Scans {
  readonly #proved: NonNullable<MethodProof['scans']>;
  readonly #log: Recorder;
  /** The three lists have one item for each visit of an element. */
  #elements: object[] = [];
  readonly #holders: Handler[] = [];
  readonly #positions: number[] = [];
  #searchCount = 0;
  #hasEnded = false;

  constructor(proved: NonNullable<MethodProof['scans']>, log: Recorder) {
    this.#proved = proved;
    this.#log = log;
  }

  /** Returns the properties that a callback reads, if it is a scan and the array is worth it. */
  findProperties(callback: Function, array: readonly unknown[]): readonly string[] | undefined {
    return this.#hasEnded || array.length < MIN_LENGTH ? undefined : this.#proved[hashFunction(callback)];
  }

  /** Traces the reads of a scan, and returns true, if that may receive the stored element. */
  admit(element: unknown, holder: Handler, at: number, properties: readonly string[]): boolean {
    if (this.#elements.length === MAX_ELEMENTS) this.#end();
    if (this.#hasEnded || !isReference(element) || getKind(element) !== 'plain') return false;
    for (const name of properties) {
      const value = (element as Properties)[name];
      if (isReference(value)) return false;
      this.#log.traceRead(holder, ACCESS.value, at, value);
    }
    this.#elements.push(element);
    this.#holders.push(holder);
    this.#positions.push(at);
    return true;
  }

  /** Must precede the first proxy of an object. If a scan has seen it, returns its proxy with the path of that scan. */
  showScanned(object: object): unknown {
    if (this.#elements.length === 0) return undefined;
    const visit = this.#elements.indexOf(object);
    this.#searchCount += 1;
    if (this.#searchCount === MAX_SEARCHES) this.#end();
    return visit < 0 ? undefined : this.#show(object, visit);
  }

  #end(): void {
    this.#hasEnded = true;
    const elements = this.#elements;
    this.#elements = [];
    elements.forEach((element, visit) => this.#show(element, visit));
  }

  #show(element: object, visit: number): unknown {
    const elements = this.#elements;
    // The log must not search this element again.
    this.#elements = [];
    const shown = this.#log.show(element, this.#holders[visit]!, this.#positions[visit]);
    this.#elements = elements;
    return shown;
  }
}
