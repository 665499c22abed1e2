/**
 * # Elements without proxies
 *
 * In `this.cards.find((card) => card.id === id)`, the generator has proved that the callback only reads `id`. Such a
 * callback is a *scan*. If `id` is a primitive, the scan receives the stored card, and the undo log traces the read.
 *
 * The digest names an object by the path on which the command has first reached it, and must not depend on a proof. So
 * {@link Scans} remembers the elements that the scans have seen, in case the command reaches one of them again.
 */
import type { MethodProof } from '../../protocol/index.js';
import { getKind, isReference, type Properties } from './object-graph.js';
import { hashFunction } from './proofs.js';
import type { ElementScan, Handler, Recorder } from './proxies/handler.js';
import { ACCESS } from './read-trace.js';

/** Finding the proof of a callback costs about as much as the proxies of this many elements. */
const MIN_LENGTH = 4;
/** Each search takes time in proportion to the scanned elements. After this many scans and searches, all get proxies. */
const MAX_USES = 16;

/** One call of a method such as `find`, which goes through an array from its start. */
class Scan implements ElementScan {
  readonly holder: Handler;
  /** The array itself, until the command changes it. */
  elements: readonly unknown[];
  /** The callback has received the elements before this position. */
  end = 0;
  isStopped = false;
  readonly #log: Recorder;
  readonly #properties: readonly string[];

  constructor(log: Recorder, holder: Handler<unknown[]>, properties: readonly string[]) {
    this.holder = holder;
    this.elements = holder.source;
    this.#log = log;
    this.#properties = properties;
  }

  admit(element: unknown, at: number): boolean {
    if (this.isStopped || !isReference(element) || getKind(element) !== 'plain') return false;
    for (const name of this.#properties) {
      const value = (element as Properties)[name];
      if (isReference(value)) return false;
      this.#log.traceRead(this.holder, ACCESS.value, at, value);
    }
    this.end = at + 1;
    return true;
  }
}

/** The scans of one command. */
export class Scans {
  readonly #proved: NonNullable<MethodProof['scans']>;
  readonly #log: Recorder;
  #scans: Scan[] = [];
  #usesLeft = MAX_USES;

  constructor(proved: NonNullable<MethodProof['scans']>, log: Recorder) {
    this.#proved = proved;
    this.#log = log;
  }

  /** Returns `undefined` unless the callback is a scan. */
  open(holder: Handler<unknown[]>, callback: Function): ElementScan | undefined {
    if (this.#usesLeft <= 0 || holder.source.length < MIN_LENGTH) return undefined;
    const properties = this.#proved[hashFunction(callback)];
    if (!properties) return undefined;
    this.#usesLeft -= 1;
    const scan = new Scan(this.#log, holder, properties);
    this.#scans.push(scan);
    return scan;
  }

  beforeWrite(target: object): void {
    for (const scan of this.#scans)
      if (scan.elements === target) scan.elements = scan.elements.slice(0, scan.end);
  }

  /** Must precede the first proxy of an object. If a scan has seen it, returns its proxy with the path of that scan. */
  showScanned(object: object): unknown {
    const scans = this.#scans;
    if (scans.length === 0) return undefined;
    const first = scans.find(({ elements, end }) => end > 0 && elements.lastIndexOf(object, end - 1) >= 0);
    // Until the end of this method, `show` must not search again.
    this.#scans = [];
    const shown = first && this.#log.show(object, first.holder, first.elements.indexOf(object));
    this.#usesLeft -= 1;
    if (this.#usesLeft > 0) this.#scans = scans;
    else for (const scan of scans) this.#stop(scan);
    return shown;
  }

  #stop(scan: Scan): void {
    scan.isStopped = true;
    for (let at = 0; at < scan.end; at++) this.#log.show(scan.elements[at], scan.holder, at);
  }
}
