/** The files of a project that both the generator and a node read. */
import { stableHash } from '../base/index.js';

/** The name of the file that records the IDs and types of all classes. */
export const LOCK_FILE_NAME = 'decoraft.lock.json';

/** Next to the lock. Holds the manifest `ID.txt` of each draft, and `parts/HASH.txt`: see `release-format.ts`. */
export const DRAFTS_DIRECTORY = '.decoraft/drafts';

/** Returns the path from the lock of the file that has the current line map for the script of a release. */
export const getLinesPath = (code: string): string =>
  `${DRAFTS_DIRECTORY}/${stableHash(code).toString(16)}.lines.json`;

/**
 * The origins of a fingerprint: {@link hashSource} of each file by its path, which is relative to the generated
 * file and starts with a dot, and the version of each installed package by its name.
 */
export type Sources = Readonly<Record<string, string>>;

const STRING_OR_TRIVIA = /((["'])(?:\\.|(?!\2)[^\\\n])*\2|`(?:\\.|[^\\`])*`|\\.)|\/\/.*|\/\*[^]*?\*\/|\s+/g;

/** Removes comments and white space. A node has no compiler, so this is an approximation. */
export function stripTrivia(text: string): string {
  return text.replaceAll('\r\n', '\n').replaceAll(STRING_OR_TRIVIA, '$1');
}

export function hashSource(text: string): string {
  return stableHash(stripTrivia(text)).toString(16).padStart(8, '0');
}
