import { SortedKeys } from './sorted-keys.js';

/** Digits of the largest safe integer. */
const DIGITS = 16;

/**
 * Expiry times of map entries, sorted by time and then by key. Each time and its key form one string in
 * {@link SortedKeys}. The order depends only on the state, so it is the same on all replicas.
 */
export class ExpiryIndex {
  readonly #sorted = new SortedKeys();

  reset(expiries: Iterable<readonly [key: string, expiresAtMs: number]>): void {
    this.#sorted.reset(Array.from(expiries, ([key, expiresAtMs]) => toText(expiresAtMs, key)));
  }

  add(key: string, expiresAtMs: number): void {
    this.#sorted.add(toText(expiresAtMs, key));
  }

  delete(key: string, expiresAtMs: number): void {
    this.#sorted.delete(toText(expiresAtMs, key));
  }

  /** Keys of the entries that have expired at `nowMs`, earliest first. */
  *through(nowMs: number): Iterable<string> {
    for (const text of this.#sorted.from('')) {
      if (toExpiresAtMs(text) > nowMs) return;
      yield text.slice(DIGITS);
    }
  }

  /** The first expiry after `nowMs`; `Infinity` if there is none. */
  after(nowMs: number): number {
    for (const text of this.#sorted.from(toText(nowMs + 1, ''))) return toExpiresAtMs(text);
    return Infinity;
  }
}

const toText = (expiresAtMs: number, key: string): string => String(expiresAtMs).padStart(DIGITS, '0') + key;
const toExpiresAtMs = (text: string): number => Number(text.slice(0, DIGITS));
