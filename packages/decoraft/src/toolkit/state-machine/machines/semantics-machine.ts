/**
 * A machine without state, whose version is that of Decoraft's own semantics. So the semantics need no protocol of
 * their own: as for any machine, a group switches at one entry, once all members have the version and no operator
 * holds upgrades.
 */
import { StateMachine } from '../api/machine.js';
import { SEMANTICS_VERSIONS } from '../semantics/versions.js';
import { defineOperations, type Release } from './definition.js';

/** Returns the machine of the newest version. It has a release for each earlier version. */
export function createSemanticsMachine(): StateMachine {
  let releases: readonly Release[] = [];
  for (const { version } of SEMANTICS_VERSIONS) releases = [...releases, defineVersion(version, releases)];
  const Newest = releases.at(-1)!.load();
  return new Newest();
}

function defineVersion(version: number, earlier: readonly Release[]): Release {
  class SemanticsMachine extends StateMachine {}
  const id = String(version);
  const migrations = earlier.map((release) => ({ from: release.id }));
  defineOperations(
    SemanticsMachine,
    { format: 1, machine: 'Semantics', version, operations: [], types: {} },
    { code: { id, release: version, fingerprint: {}, migrations }, releases: earlier, isBuiltIn: true },
  );
  return { id, number: version, load: () => SemanticsMachine };
}
