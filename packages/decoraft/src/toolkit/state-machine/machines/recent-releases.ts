import type { MachineClass } from './definition.js';

/** Runs may wait on any number of releases, and each has its own copy of all libraries. */
const MAX_RELEASES = 4;

/** By the IDs of the releases, the least recently used first. All machines share it, as they share the heap. */
const kept = new Map<string, { readonly type: MachineClass; readonly user: RecentReleases }>();

/** Protects the old releases that runs have used last from garbage collection, after which they must load again. */
export class RecentReleases {
  /** @param type Any class of the release. It keeps the others alive. */
  keep(id: string, type: MachineClass): void {
    kept.delete(id);
    kept.set(id, { type, user: this });
    if (kept.size > MAX_RELEASES) kept.delete(kept.keys().next().value!);
  }

  /** Lets go of the releases that this object has kept last. */
  clear(): void {
    for (const [id, { user }] of kept) if (user === this) kept.delete(id);
  }
}
