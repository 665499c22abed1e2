/**
 * # Secrets
 *
 * A secret is a kind of value, like a Date, so it stays marked where no schema exists. Its text is in a
 * private field, and each way to print an object gives the mask. New code therefore masks secrets without any
 * effort: only the encoders call {@link readSecret}.
 *
 * `revealed-secrets.ts` masks the errors of code that has revealed a text, and `encoded-secrets.ts` the
 * values that are shown without being decoded. `host/services/masked-replies.ts` keeps the texts out of the
 * replies to operators. Nothing here encrypts.
 */
import { DecoraftError } from './errors.js';

export const SECRET_MASK = '[secret]';

/** Unlike `instanceof`, refuses an object that only has the prototype. */
export let isSecret: (value: unknown) => value is Secret;

/** Returns the text, to store or send it. Unlike `reveal()`, does not affect the masking of errors. */
export let readSecret: (secret: Secret) => string;

let revealListener: ((text: string) => void) | undefined;

/** Sets the only listener. Browsers have none, and so do not load the code that masks errors. */
export function setRevealListener(listener: (text: string) => void): void {
  revealListener = listener;
}

/**
 * A text that operators should not see, such as a card number or an API key. You can pass and store it like
 * any other value, except as a key. The console, the command line, logs and errors show `[secret]` instead,
 * and so do `String()`, `JSON.stringify()` and `console.log()` of Node.js.
 *
 * A secret is not encrypted: the disks and backups contain its text, and a caller who receives it can reveal
 * it.
 *
 * ```ts
 * const card = new Secret('4242 4242 4242 4242');
 * `${card}`; // '[secret]'
 * card.reveal(); // '4242 4242 4242 4242'
 * ```
 */
export class Secret {
  readonly #text: string;

  /** @throws DecoraftError `InvalidArgument` unless `text` is a string. */
  constructor(text: string) {
    if (typeof text !== 'string')
      throw new DecoraftError('InvalidArgument', `a Secret holds a string, got ${typeof text}`);
    this.#text = text;
    Object.freeze(this);
  }

  // A property instead of a method. Without any property, `structuredClone` would silently turn a secret into
  // `{}`, and a deep comparison would find all secrets equal.
  /**
   * Returns the text, as an ordinary string. If the current command, query, workflow or method of a service
   * then throws an error that quotes a text of at least 4 characters, the error has `[secret]` in its place.
   */
  readonly reveal = (): string => {
    revealListener?.(this.#text);
    return this.#text;
  };

  /** Whether both have the same text. The time does not depend on how many characters match. */
  equals(other: Secret): boolean {
    let difference = this.#text.length ^ other.#text.length;
    for (let at = 0; at < other.#text.length; at++)
      difference |= this.#text.charCodeAt(at) ^ other.#text.charCodeAt(at);
    return difference === 0;
  }

  /** Returns `[secret]`. */
  toString(): string {
    return SECRET_MASK;
  }

  /** Returns `[secret]`. */
  toJSON(): string {
    return SECRET_MASK;
  }

  static {
    isSecret = (value): value is Secret => typeof value === 'object' && value !== null && #text in value;
    readSecret = (secret) => secret.#text;
    Reflect.set(this.prototype, Symbol.for('nodejs.util.inspect.custom'), () => SECRET_MASK);
  }
}
