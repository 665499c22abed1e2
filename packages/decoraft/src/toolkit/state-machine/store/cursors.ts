/**
 * # Cursors
 *
 * A cursor is a position in the order of a list, not a row: it stays valid when its row is deleted. The position may be
 * the key of a row that `where` has hidden from the user. So each cursor is *sealed*: a user can neither read it, nor
 * make one for a position of her choice.
 *
 * Commands create cursors too, and a live list compares them. So the same position must give the same cursor on every
 * replica, in every part of a split, and in a replay. The cipher is therefore AES-SIV (RFC 5297), which needs no nonce,
 * and its key is replicated state. The secret of the cluster would not do: it changes, and no log or backup has it.
 *
 * The seal includes the identity of the list. Otherwise a user could write any key into a table of her own, and use
 * its cursor to probe the table of another entity. It does not include the filters or the direction: a position means
 * the same in every range of its list, and only narrows that range.
 */
import { aessiv } from '@noble/ciphers/aes.js';
import { chacha20orig } from '@noble/ciphers/chacha.js';
import { bytesToKey, DecoraftError, keyToBytes, rethrowFault, type RowKey } from '../../base/index.js';
import { assertUncorrupted, type Section } from '../sections/sections.js';

const KEY_BYTES = 32;
/** The nonce of the key. It names the format of cursors, and differs from the nonces of `context.random()`. */
const KEY_LABEL = 'cursors1';
/** Positions are padded to a multiple of this length, so that a cursor does not show the exact length of a key. */
const PADDED_BYTES = 32;
/** Precedes the zeros of the padding (ISO/IEC 7816-4). */
const PADDING_MARK = '\x80';
/** Enough for the longest key of an index, followed by the longest key of a row or entity. */
const MAX_CURSOR_LENGTH = 5_000;
/** Bounds the recent cursors of a group to about 2 MB. */
const MAX_RECENT_CHARACTERS = 500_000;

/** The key that seals the cursors of a group. Like the seeds of entries, only logs, snapshots and backups have it. */
export class CursorKey {
  #bytes: Uint8Array | undefined;
  /** By list and position. Sealing costs as much as reading ten cached rows, and a live page repeats it after each change. */
  readonly #recent = new Map<string, string>();
  #recentCharacters = 0;

  readonly section: Section = {
    name: 'cursors',
    save: () => this.#bytes && { head: this.#bytes },
    decode: (data) => {
      assertUncorrupted(!data || data.head.length === KEY_BYTES, `the key must have ${KEY_BYTES} bytes`);
      return () => this.#setBytes(data?.head);
    },
  };

  /** Zeros before the first entry, when the group has no data of users yet. */
  get bytes(): Uint8Array {
    return this.#bytes ?? new Uint8Array(KEY_BYTES);
  }

  /** Derives the key from the secret seed of the group's first entry. Ignores the seeds of later ones. */
  maybeCreate(seed: Uint8Array): void {
    if (!this.#bytes) this.#setBytes(chacha20orig(seed, keyToBytes(KEY_LABEL), new Uint8Array(KEY_BYTES)));
  }

  /** Takes the key of another group, so that both create and accept the same cursors. */
  adopt(bytes: Uint8Array): void {
    this.#setBytes(new Uint8Array(bytes));
  }

  /** Returns the cursor that this key has recently sealed under a name, or else the result of `seal`. */
  memoize(name: string, seal: () => string): string {
    const recent = this.#recent.get(name);
    if (recent !== undefined) return recent;
    const cursor = seal();
    if (this.#recentCharacters > MAX_RECENT_CHARACTERS) this.#forgetRecent();
    this.#recentCharacters += name.length + cursor.length;
    this.#recent.set(name, cursor);
    return cursor;
  }

  #setBytes(bytes: Uint8Array | undefined): void {
    this.#bytes = bytes;
    this.#forgetRecent();
  }

  #forgetRecent(): void {
    this.#recent.clear();
    this.#recentCharacters = 0;
  }
}

/** The cursors of one list. */
export class ListCursors {
  readonly #key: CursorKey;
  readonly #list: readonly unknown[];

  /** @param list JSON that identifies the table or index. It must be equal in all parts of a split. */
  constructor(key: CursorKey, list: readonly unknown[]) {
    this.#key = key;
    this.#list = list;
  }

  seal(position: RowKey): string {
    return this.#key.memoize(JSON.stringify(this.#list) + position, () => {
      const marked = position + PADDING_MARK;
      const padded = marked.padEnd(Math.ceil(marked.length / PADDED_BYTES) * PADDED_BYTES, '\0');
      return btoa(bytesToKey(this.#createCipher().encrypt(keyToBytes(padded))));
    });
  }

  /**
   * Returns the position in a cursor.
   *
   * @param place Names the list in errors.
   * @throws DecoraftError `InvalidArgument` with `data.isInvalidCursor`, unless {@link seal} of this list has created it.
   */
  open(cursor: unknown, place: string): RowKey | undefined {
    if (cursor === undefined) return undefined;
    const padded = this.#tryDecrypt(cursor);
    if (padded !== undefined) return padded.slice(0, padded.lastIndexOf(PADDING_MARK));
    const problem =
      'after or through is not the `next` of a page of this list, or a release has changed the index since';
    throw new DecoraftError('InvalidArgument', `${place}: ${problem}; start at the first page`, {
      data: { isInvalidCursor: true },
    });
  }

  #tryDecrypt(cursor: unknown): string | undefined {
    if (typeof cursor !== 'string' || cursor.length > MAX_CURSOR_LENGTH) return undefined;
    try {
      const sealed = atob(cursor);
      // `atob` also takes other spellings of the same bytes.
      return btoa(sealed) === cursor
        ? bytesToKey(this.#createCipher().decrypt(keyToBytes(sealed)))
        : undefined;
    } catch (thrown) {
      // A full stack on one node must not count as an invalid cursor.
      rethrowFault(thrown);
      return undefined;
    }
  }

  /** The library encrypts only once with each instance. */
  #createCipher() {
    return aessiv(this.#key.bytes, new TextEncoder().encode(JSON.stringify(this.#list)));
  }
}
