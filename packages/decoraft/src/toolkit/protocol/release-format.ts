/**
 * # The format of releases and drafts
 *
 * A manifest names the parts of one release or draft by their hashes. A part is a compiled module, or the
 * description of a class. Each of these is a text: a line with the format and the hash, a line of JSON, and a body.
 */
import { DecoraftError } from '../base/index.js';
import type { ErrorTypes } from './declared-errors.js';
import type { Code, StateTypes } from './schema.js';

/** Starts each stored text. The version of its format and its hash follow. */
export const STORED_MARK = 'decoraft-release ';

/** Format 1 is the same without {@link ReleaseManifest.rules}, so its readers would run a release under wrong rules. */
const STORED_FORMAT = 2;

/**
 * The rules that a new release runs under: its globals, its top-level values, the values that it may store, the
 * trimming of its results and errors, and the IDs of its timers. A release keeps its rules for good, so that its log
 * replays as it has run.
 */
export const RULES_VERSION = 4;

export interface ReleaseManifest {
  /** See `Code`. */
  readonly application: string;
  readonly id: string;
  readonly number: number;
  /** See {@link RULES_VERSION}. Missing for 1. */
  readonly rules?: number;
  /** The hash of each description, by the key of its class: the first name that the class has had. */
  readonly descriptions: Readonly<Record<string, string>>;
  /** In the order of {@link descriptions}. */
  readonly classes: readonly (readonly [module: string, exported: string])[];
  /** Hashes. The body of such a part is its code. */
  readonly modules: readonly string[];
  /** The specifiers of the modules that the release does not contain. */
  readonly externals: readonly string[];
}

/** The code of one class. Its ID and its fingerprint do not depend on the rest of the application. */
export type ClassCode = Pick<Code, 'declarations' | 'fingerprint' | 'id' | 'migrations'>;

/** The body of this part is the entry of the class in the lock, which only the generator reads. */
export interface ClassDescription {
  readonly table: string;
  readonly code: ClassCode;
  readonly state?: StateTypes;
  readonly takesArguments?: boolean;
  /** Missing if no method declares an error, and in a release with rules before version 4. */
  readonly errors?: ErrorTypes;
  /** By the names of the commands and queries that have one. Missing in a release with rules before version 4. */
  readonly proofs?: Readonly<Record<string, MethodProof>>;
}

/**
 * The generator's proof that a method only uses the members of `this` that it names, and passes stored objects to no
 * unknown code. A proved query also changes no object except those that it has created.
 */
export interface MethodProof {
  /** For a method or getter of the user, the `stableHash` of its text. For a field or a member of `StateMachine`, 0. */
  readonly members: Readonly<Record<string, number>>;
  /** The top-level variables that it uses. Each must hold data, or code with this hash and no added methods. */
  readonly constants?: readonly (readonly [module: string, name: string, hash?: number])[];
  /** Set if a command changes no argument, and keeps none outside of the state. */
  readonly onlyStoresArguments?: true;
  /**
   * The callbacks of a command that change nothing, and only read named properties of their element. Has those names,
   * by the `stableHash` of each callback's text.
   */
  readonly scans?: Readonly<Record<number, readonly string[]>>;
}

/**
 * Escapes all that a linter, an editor or a template literal could change: backslashes, backticks, `${`, spaces at
 * the end of a line, and each character that is not printable ASCII. The escape is `~`, a hexadecimal code, and `;`.
 */
export function formatStored(hash: string, head: object, body: string): string {
  const escaped = `${JSON.stringify(head)}\n${body}`.replaceAll(
    /[^\n -}]|[\\`]|\$(?=\{)| $/gm,
    (character) => `~${character.charCodeAt(0).toString(16)};`,
  );
  return `${STORED_MARK}${STORED_FORMAT} ${hash}\n${escaped}`;
}

/** @throws DecoraftError `SchemaMismatch` if the text has another format. */
export function parseStored(text: string): { hash: string; head: unknown; body: string } {
  const [start = '', head = ''] = text.split('\n', 2);
  const [, format, hash = ''] = start.split(' ');
  const isKnown = start.startsWith(STORED_MARK) && Number(format) <= STORED_FORMAT;
  if (!isKnown) {
    const problem = `a release starts with "${start}", but this version of Decoraft reads up to "${STORED_MARK}${STORED_FORMAT}"`;
    throw new DecoraftError('SchemaMismatch', `${problem}; install the version that has written it`);
  }
  return {
    hash,
    head: JSON.parse(removeEscapes(head)),
    body: removeEscapes(text.slice(start.length + head.length + 2)),
  };
}

function removeEscapes(text: string): string {
  return text.replaceAll(/~([\da-f]+);/g, (_, code: string) =>
    String.fromCharCode(Number.parseInt(code, 16)),
  );
}
