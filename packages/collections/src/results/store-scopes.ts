/**
 * A scope is a caller whose keys in a `ResultStore` count together. It travels at the start of the
 * fingerprint, which nodes of every version store and compare.
 */

const SEPARATOR = '\0';

interface Usage {
  readonly entries: number;
  readonly bytes: number;
}

const NO_USAGE: Usage = { entries: 0, bytes: 0 };

export function addScope(fingerprint: string, scope: string | undefined): string {
  return scope === undefined ? fingerprint : `${SEPARATOR}${JSON.stringify(scope)}${SEPARATOR}${fingerprint}`;
}

/** The number and size of the entries of each scope. */
export class ScopeUsages {
  readonly #usages = new Map<string, Usage>();

  /** Returns `undefined` if the fingerprint has no scope. */
  get(fingerprint: string): Usage | undefined {
    const scope = findScope(fingerprint);
    return scope === undefined ? undefined : (this.#usages.get(scope) ?? NO_USAGE);
  }

  /** Counts an entry that was added (1) or deleted (-1). */
  count(entry: { readonly fingerprint: string; readonly bytes: number }, sign: 1 | -1): void {
    const scope = findScope(entry.fingerprint);
    if (scope === undefined) return;
    const { bytes, entries } = this.#usages.get(scope) ?? NO_USAGE;
    if (entries + sign === 0) this.#usages.delete(scope);
    else this.#usages.set(scope, { entries: entries + sign, bytes: bytes + sign * entry.bytes });
  }

  clear(): void {
    this.#usages.clear();
  }
}

function findScope(fingerprint: string): string | undefined {
  return fingerprint.startsWith(SEPARATOR) ? fingerprint.split(SEPARATOR, 2)[1] : undefined;
}
