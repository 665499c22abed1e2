import { rethrowFault } from '../../base/index.js';
import { decodeState } from '../fields/decoder.js';
import { encodeState } from '../fields/encoder.js';
import type { Fields } from '../fields/machine-state.js';
import type { Invocation } from '../replica/execution/invocation.js';
import type { Obstacles } from '../replica/execution/obstacles.js';
import { copyMachine } from '../replica/machines/registration.js';
import { toStoredFields } from '../store/entities/read-record.js';
import { encodeRecord } from '../store/entities/record.js';
import { Changes } from './changes.js';
import { commit } from './commit.js';
import type { CommandGroup } from './group.js';
import { openRecord, type StoredEntity, updateEntries } from './records.js';

/**
 * Creates an entity from plain data: see `CommandMethod.edit`. There are no earlier fields to protect, and only indexes
 * and access rules need an instance. If this throws, nothing has changed.
 */
export function createRecord(
  group: CommandGroup,
  stored: StoredEntity,
  invocation: Invocation,
  obstacles: Obstacles,
): Changes {
  const { entity, store } = stored;
  const { header, key } = entity;
  const machine = copyMachine(store.machine, { key, timerStore: entity });
  const changes = new Changes(group, obstacles);
  const change = changes.add(machine, invocation);
  const fields = decodeState(machine.initial) as Fields;
  change.record = openRecord(change, stored);
  changes.result = invocation.method.edit!(fields, change);
  const state = encodeState(toStoredFields(machine, fields), machine.name);
  if (store.indexer.id !== '' || group.features.guard?.hasSubscribersToCheck(machine))
    change.machine = store.copy(key, encodeRecord({ header: { ...header, version: store.version }, state }));
  updateEntries(change);
  changes.rows.assertUnique();
  rethrowFault();
  entity.state = state;
  commit(changes);
  return changes;
}
