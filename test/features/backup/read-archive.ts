import type { StateMachine } from 'decoraft';
import { type Catalog, openArchive, readCatalog } from 'decoraft/internal/features/backup';
import { GroupState, MemberDirectory } from 'decoraft/internal/host';
import { PLACEMENT_NAME, PlacementTable } from 'decoraft/internal/features/placement';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import type { BackupOptions } from 'decoraft/server';
import { FullReplica } from '../../support/replicas.js';

/** Lists all histories of a group. */
export async function readCatalogs({ key, to }: BackupOptions, group = 'main'): Promise<Catalog[]> {
  return Promise.all((await openArchive(to!, { key }).listHistories(group)).map(readCatalog));
}

/** Brings a machine to its state after `index`, by default after the last entry of the archive. */
export async function replayInto<Machine extends StateMachine>(
  catalog: Catalog,
  name: string,
  machine: Machine,
  index = catalog.ranges.at(-1)?.lastIndex ?? 0,
): Promise<Machine> {
  const replica = new FullReplica({ encode: encodeValue, decode: decodeValue });
  replica.register(name, machine);
  replica.register(PLACEMENT_NAME, new PlacementTable());
  const group = new GroupState(new MemberDirectory(), replica);
  const snapshot = await catalog.history.readSnapshot(
    catalog.snapshots.findLast((each) => each.index <= index)!,
  );
  await group.restore(snapshot, () => Promise.resolve());
  for await (const entries of catalog.readEntries(snapshot.index, index))
    for (const entry of entries) group.apply(entry);
  return machine;
}
