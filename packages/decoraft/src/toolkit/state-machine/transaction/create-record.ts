import { rethrowFault } from '../../base/index.js';
import { decodeState } from '../fields/decoder.js';
import { encodeState } from '../fields/encoder.js';
import type { Fields } from '../fields/machine-state.js';
import { toStoredFields } from '../store/entities/read-record.js';
import { encodeRecord } from '../store/entities/record.js';
import type { Command } from './command.js';
import { openRecord, type StoredEntity, updateEntries } from './records.js';

/**
 * Creates an entity from plain data: see `CommandMethod.edit`. There are no earlier fields to protect, and only indexes
 * and access rules need an instance. The commit must follow.
 */
export function createRecord(command: Command, stored: StoredEntity): void {
  const { args, group, operation } = command;
  const { entity, store } = stored;
  const { header, key } = entity;
  const machine = { ...store.machine, key, timerStore: entity };
  command.discardChanges();
  const change = command.add({ args, machine, operation });
  const fields = decodeState(machine.initial) as Fields;
  change.record = openRecord(change, stored);
  command.result = operation.edit!(fields, change);
  const state = encodeState(toStoredFields(machine, fields), machine.name);
  if (store.indexer.id !== '' || group.features.guard?.hasSubscribersToCheck(machine))
    change.machine = store.copy(key, encodeRecord({ header: { ...header, version: store.version }, state }));
  updateEntries(change);
  command.rows.assertUnique();
  rethrowFault();
  entity.state = state;
}
