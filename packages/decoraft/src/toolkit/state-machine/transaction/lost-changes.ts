/** The errors of a command that changes the copy of a row. `store/row-watch.ts` has the rules. */
import { readUserValue } from '../../base/index.js';
import { findBug, WRITES_FROZEN } from '../fields/bugs.js';
import { toRejection } from '../instances/operation.js';
import type { Command } from './command.js';

/**
 * Must follow the `prepare` of all fields.
 *
 * @throws DecoraftError `CommandRejected`, as for a bug, if neither a table nor a field has stored a change to a row.
 */
export function assertNoLostChanges({ instances, method, rows: { watch } }: Command): void {
  if (!watch) return;
  const changed = readUserValue(() => watch.listLost());
  if (changed.length === 0) return;
  const held = new Set(instances.flatMap(({ fields }) => fields.listObjects()).map(getMemoryOrSelf));
  const lost = changed.find(({ object }) => !held.has(getMemoryOrSelf(object)));
  if (!lost) return;
  const { name, place } = lost.table;
  const problem = `a row of ${place} was changed after its last get or set, so the table would lose that change`;
  const remedy = `to store the change, call this.${name}.set() after it. Otherwise change a copy, such as structuredClone(row) or new Date(date)`;
  throw toRejection(new TypeError(`${problem}; ${remedy}`), method);
}

/** A view changes together with the bytes of the field from which it was taken. */
const getMemoryOrSelf = (object: object): object => (ArrayBuffer.isView(object) ? object.buffer : object);

/**
 * Replaces the engine's error for a write to a frozen object, if the command has read rows. That error does not tell
 * which object it was. Returns any other error as it is.
 */
export function explainFrozenRow({ method, rows }: Command, thrown: unknown): unknown {
  const bug = findBug(thrown);
  if (!bug || !WRITES_FROZEN.test(bug.message)) return thrown;
  const tables = rows.watch?.listReadTables() ?? [];
  if (!tables[0]) return thrown;
  const places = [...new Set(tables.map(({ place }) => place))].join(' or ');
  const remedy = `call this.${tables[0].name}.set(key, { ...row, … }), or change a structuredClone() of it`;
  bug.message = `cannot change a frozen object, such as a row of ${places}; ${remedy}`;
  return toRejection(bug, method);
}
