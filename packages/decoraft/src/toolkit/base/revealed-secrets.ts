/**
 * Masks the texts of secrets in errors. A provider's library may throw `invalid card 4242…`, and that message
 * would reach the log, the journal of a run and the console.
 *
 * Each call has its own list of texts. With one list for the process, the errors of commands would differ
 * between replicas, and a user could test a guess by making an error quote it.
 */
import { getDataKind } from './data.js';
import { DecoraftError, getErrorMessage } from './errors.js';
import { SECRET_MASK, setRevealListener } from './secret.js';

/** A shorter text would match by chance, and the place of its mask would give it away. */
const MIN_TEXT_LENGTH = 4;
/** A call keeps only its latest texts, because a stream may run for days. */
const MAX_TEXTS = 100;
/** The error of an HTTP client may reach its socket, and much of the heap from there. */
const MAX_OBJECTS = 10_000;

let current: RevealedSecrets | undefined;
let findAsynchronous: (() => RevealedSecrets | undefined) | undefined;

function addToCurrent(text: string): void {
  (current ?? findAsynchronous?.())?.add(text);
}

/** Selects the list for the synchronous code that follows. Returns the previous list, to restore it. */
export function collectRevealed(list: RevealedSecrets | undefined): RevealedSecrets | undefined {
  const previous = current;
  current = list;
  return previous;
}

/** Sets the function that finds the list of an asynchronous call. It must not throw. */
export function collectRevealedWith(find: () => RevealedSecrets | undefined): void {
  findAsynchronous = find;
  setRevealListener(addToCurrent);
}

/** The texts that one call, or one run of a workflow, has revealed. */
export class RevealedSecrets {
  #texts: Set<string> | undefined;

  constructor() {
    // At the top level, this call would keep the module in the bundles of browsers.
    setRevealListener(addToCurrent);
  }

  add(text: string): void {
    if (text.length < MIN_TEXT_LENGTH) return;
    this.#texts ??= new Set();
    this.#texts.delete(text);
    this.#texts.add(text);
    const [oldest] = this.#texts;
    if (this.#texts.size > MAX_TEXTS) this.#texts.delete(oldest!);
  }

  /** Runs synchronous code, adds the texts that it reveals, and masks its error. */
  run<Result>(code: () => Result): Result {
    const outer = collectRevealed(this);
    try {
      return code();
    } catch (thrown) {
      throw this.maskError(thrown);
    } finally {
      collectRevealed(outer);
    }
  }

  maskText(text: string): string {
    return this.#texts ? maskQuotes(text, listSpellings(this.#texts)) : text;
  }

  /**
   * Returns `thrown` itself, or a masked copy if any of its parts quotes a text. Never changes the original,
   * which may be a constant or refer to the state.
   */
  maskError(thrown: unknown): unknown {
    if (!this.#texts) return thrown;
    try {
      return new MaskedCopy(listSpellings(this.#texts)).create(thrown);
    } catch {
      // A getter of the error has thrown.
      return new Error(this.maskText(getErrorMessage(thrown)));
    }
  }
}

/**
 * Adds the forms that the texts have in JSON and URLs. The longest come first: they may contain the others.
 */
function listSpellings(texts: ReadonlySet<string>): readonly string[] {
  const spellings = [...texts].flatMap((text) => {
    const inUrl = encodeURIComponent(text.toWellFormed());
    return [text, JSON.stringify(text).slice(1, -1), inUrl, inUrl.replaceAll('%20', '+')];
  });
  return [...new Set(spellings)].toSorted((left, right) => right.length - left.length);
}

/** Joins the pieces only at the end, because a secret may be a part of the mask. */
function maskQuotes(text: string, spellings: readonly string[]): string {
  let pieces = [text];
  for (const spelling of spellings)
    if (text.includes(spelling)) pieces = pieces.flatMap((piece) => piece.split(spelling));
  // A secret may end in the middle of a surrogate pair.
  return pieces.length === 1 ? text : pieces.join(SECRET_MASK).toWellFormed();
}

/** Errors have these properties although `Object.keys` may not list them. */
const ERROR_PROPERTIES = ['name', 'message', 'stack', 'code', 'data', 'cause', 'errors'];

/** Copies one error with its causes and data. */
class MaskedCopy {
  readonly #spellings: readonly string[];
  readonly #copies = new Map<object, object>();
  /** The `data` of each DecoraftError, which has the code of the user's error. */
  readonly #details = new Set<unknown>();
  #hasMasked = false;

  constructor(spellings: readonly string[]) {
    this.#spellings = spellings;
  }

  create(thrown: unknown): unknown {
    const result = this.#convert(thrown);
    // The map grows during the traversal.
    for (const [original, copy] of this.#copies) this.#fill(original, copy);
    return this.#hasMasked ? result : thrown;
  }

  #convert(value: unknown): unknown {
    if (typeof value === 'string') {
      const masked = maskQuotes(value, this.#spellings);
      this.#hasMasked ||= masked !== value;
      return masked;
    }
    if (typeof value !== 'object' || value === null) return value;
    const known = this.#copies.get(value);
    if (known) return known;
    const copy = createContainer(value);
    if (!copy) return value;
    if (this.#copies.size === MAX_OBJECTS) return SECRET_MASK;
    this.#copies.set(value, copy);
    return copy;
  }

  #fill(original: object, copy: object): void {
    if (original instanceof Map && copy instanceof Map) {
      for (const [key, value] of original) copy.set(this.#convert(key), this.#convert(value));
    } else if (original instanceof Set && copy instanceof Set) {
      for (const value of original) copy.add(this.#convert(value));
    } else {
      const listed = new Set(Object.keys(original));
      const unlisted = original instanceof Error ? ERROR_PROPERTIES.filter((key) => key in original) : [];
      for (const key of new Set([...listed, ...unlisted])) {
        const value = this.#convertProperty(original, key);
        Object.defineProperty(copy, key, {
          value,
          enumerable: listed.has(key),
          writable: true,
          configurable: true,
        });
      }
    }
  }

  #convertProperty(owner: object, key: string): unknown {
    const value: unknown = Reflect.get(owner, key);
    if (owner instanceof DecoraftError && key === 'data') this.#details.add(value);
    if (this.#steersPrograms(owner, key)) return value;
    // Stacks differ between replicas, so they must not decide whether the error is copied.
    if (owner instanceof Error && key === 'stack') return maskQuotes(String(value), this.#spellings);
    return this.#convert(value);
  }

  /** A caller must not be able to change such a property by its choice of a secret. */
  #steersPrograms(owner: object, key: string): boolean {
    if (owner instanceof DecoraftError && !ERROR_PROPERTIES.includes(key)) return true;
    if (owner instanceof Error) return key === 'code' || key === 'name';
    return key === 'code' && this.#details.has(owner);
  }
}

/** Returns an empty object for the copy; `undefined` if the value has no parts. */
function createContainer(value: object): object | undefined {
  if (value instanceof Error)
    return Object.setPrototypeOf(new Error(), Reflect.getPrototypeOf(value)) as Error;
  const kind = getDataKind(value);
  if (kind === 'array') return [];
  if (kind === 'map') return new Map();
  if (kind === 'set') return new Set();
  return kind === 'object' || kind === undefined ? {} : undefined;
}
