/**
 * # Versions of the semantics
 *
 * During a rolling update, two releases of Decoraft apply the same log, and a restore may apply it years later. All
 * must reach the same state. So a release cannot simply raise a limit, or fix a bug in the way an entry is applied.
 *
 * Instead, each version of the *semantics* is one record of rules and constants, and a release has the records of all
 * versions so far. A group activates a version with an entry, once all its members have it. Code that applies an
 * entry reads `ReplicaState.semantics`, which is the version that was active at that point of the log.
 *
 * To change a rule:
 *
 * 1. If the record lacks the rule, add it to the first version, with the behaviour that it has today. A rule can be a
 *    number, a flag or a function.
 * 2. Add a file whose record spreads the previous record and overrides the rule. Append it to the list below.
 *    If the newest version is not released yet, override the rule there instead.
 * 3. Run `npm run record`. The recordings of all earlier versions must still pass.
 *
 * Read a rule where it is used, and never cache a value that depends on it: a replica that restores a snapshot would
 * compute that value with a later version.
 *
 * The record has no *formats*: encodings, the hash of rows, and the weights from which stored totals are summed.
 * Stored data outlives the switch, so a new format also needs a mark in that data, and code that reads both forms.
 */
import { assertInvariant } from '../../base/index.js';
import { VERSION_1 } from './version-1.js';
import { VERSION_2 } from './version-2.js';
import { VERSION_3 } from './version-3.js';
import { VERSION_4 } from './version-4.js';

/** The rules and constants by which a log becomes a state. */
export type Semantics = Readonly<typeof VERSION_1>;

/** A replica, for its parts that need nothing else from it. */
export interface SemanticsSource {
  /** The version that the group has activated. It may change at any entry. */
  readonly semantics: Semantics;
}

/** Applies until a group's first entry has activated a version, so it must be the same in every release. */
export const FIRST_SEMANTICS: Semantics = VERSION_1;

/** All versions that this release can run, the oldest first. Their numbers have no gaps. */
export const SEMANTICS_VERSIONS: readonly Semantics[] = [VERSION_1, VERSION_2, VERSION_3, VERSION_4];

export function getNewestSemantics(): Semantics {
  return SEMANTICS_VERSIONS.at(-1)!;
}

export function getSemantics(version: number): Semantics {
  const semantics = SEMANTICS_VERSIONS[version - FIRST_SEMANTICS.version];
  assertInvariant(semantics?.version === version, 'a replica stops before it activates unknown semantics');
  return semantics;
}
