/** Tells from the names of a dump's tables which machines a node has to copy. */
import { TIMERS_TABLE } from '../../toolkit/protocol/index.js';
import type { Replica } from '../../toolkit/state-machine/index.js';

/** The name of each table of a machine begins with this form of the machine's name. */
export function toSqlName(name: string): string {
  return name.replaceAll(/[^\p{L}\p{N}]/gu, '_');
}

/**
 * Returns the IDs of the machines whose rows no table of these names needs. The snapshot is slightly older than the
 * replica, so the dump checks this guess.
 *
 * @param names May include any other words, such as those of a query.
 */
export function listUnreadMachines(replica: Replica, names: readonly string[]): readonly number[] {
  const words = names.map((name) => toSqlName(name).toLowerCase());
  // Such a table may describe the entities of any machine.
  if (words.some((word) => replica.features.groupTables.has(word))) return [];
  const readsTimers = words.includes(TIMERS_TABLE);
  return [...replica.machines.registered()].flatMap(({ id, name }) => {
    const prefix = `${toSqlName(name).toLowerCase()}_`;
    const isNamed = words.some((word) => `${word}_`.startsWith(prefix));
    const hasReadTimers = readsTimers && (replica.entities.stores.get(id)?.timerCount ?? 0) > 0;
    return isNamed || hasReadTimers || name.startsWith('decoraft.') ? [] : id >>> 0;
  });
}
