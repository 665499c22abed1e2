/**
 * The ID of an index begins each of its rows and entries. It changes with the code and the options of the index, so
 * such a change builds a new index.
 *
 * The ID also shows the options. When a release removes an index, its entries must still be subtracted from its
 * counts, although the class no longer says that it has any.
 */
import { hash128 } from '../../../base/index.js';

export const ID_LENGTH = 10;
/** The last character of an ID without options is a hexadecimal digit. The others are capital letters from here on. */
const FIRST_MARK = 0x41;
const LAST_MARK = 0x5a;

export interface IndexTraits {
  readonly isUnique: boolean;
  /** See `IndexConstraints.countPrefix`. */
  readonly countPrefix: number | undefined;
}

const PLAIN: IndexTraits = { isUnique: false, countPrefix: undefined };

/** @param code The name and the hash of its part of the fingerprint. */
export function createIndexId(code: string, { countPrefix = -1, isUnique }: IndexTraits): string {
  const hash = hash128(new TextEncoder().encode(code)).slice(0, ID_LENGTH);
  const options = 2 * (countPrefix + 1) + Number(isUnique);
  return options === 0 ? hash : hash.slice(0, -1) + String.fromCharCode(FIRST_MARK + options);
}

export function readTraits(id: string): IndexTraits {
  const mark = id.charCodeAt(ID_LENGTH - 1);
  if (mark < FIRST_MARK || mark > LAST_MARK) return PLAIN;
  const options = mark - FIRST_MARK;
  return { isUnique: options % 2 === 1, countPrefix: options < 2 ? undefined : (options >> 1) - 1 };
}
