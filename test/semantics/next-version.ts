/** Turns this process into a later release of Decoraft, which has one more version of the semantics. */
import { getNewestSemantics, type Semantics, SEMANTICS_VERSIONS } from 'decoraft/internal/state-machine';

export const CURRENT = getNewestSemantics();

/** Changes one constant and one behaviour: an entity has at most two timers, and UUIDs are in upper case. */
export const NEXT: Semantics = {
  ...CURRENT,
  version: CURRENT.version + 1,
  timers: { ...CURRENT.timers, maxPerEntity: 2 },
  commands: {
    ...CURRENT.commands,
    createRandom(seed, index, ordinal) {
      const { random, randomUUID } = CURRENT.commands.createRandom(seed, index, ordinal);
      return { random, randomUUID: () => randomUUID().toUpperCase() };
    },
  },
};

/** Only the replicas that are created afterwards offer the version. Disposing of the result removes it again. */
export function addVersion(semantics: Semantics): Disposable {
  // A real release appends to this list in its source.
  const versions = SEMANTICS_VERSIONS as Semantics[];
  const countBefore = versions.length;
  versions.push(semantics);
  return { [Symbol.dispose]: () => void versions.splice(countBefore) };
}

/** The replicas that are created from now on lack all later versions, until the result is disposed of. */
export function withoutVersionsAfter(version: number): Disposable {
  const versions = SEMANTICS_VERSIONS as Semantics[];
  const removed = versions.splice(versions.findIndex((each) => each.version === version) + 1);
  return { [Symbol.dispose]: () => void versions.push(...removed.splice(0)) };
}
