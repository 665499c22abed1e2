/** Adds instances to a command. Only the commit changes the header of an entity's record. */
import type { SessionId } from '../../protocol/index.js';
import { hashKey } from '../fields/read-trace.js';
import type { InstanceCall } from '../instances/command-method.js';
import { type Entries, NO_ENTRIES } from '../store/stored-entries.js';
import type { Entity } from '../store/entities/entity.js';
import type { EntityStore } from '../store/entities/entity-store.js';
import { MeteredCommand } from '../store/entities/meter.js';
import type { Command, InstanceChange } from './command.js';
import { type ChangeObservers, CheckpointedFields, LoggedFields } from './protect-fields.js';

export interface StoredEntity {
  readonly store: EntityStore;
  readonly entity: Entity;
  /** Precedes the storing of its timers. */
  beforeCommit?(): void;
}

export interface RecordChange {
  readonly stored: StoredEntity;
  /** Whether a constructor or a migration has produced the fields, and no command has stored them yet. */
  readonly hasNewFields: boolean;
  /** The caller, if its end must call `sessionEnded()` from now on. */
  readonly newSession: SessionId | undefined;
  readonly charge: MeteredCommand | undefined;
  /** The entries that the rows of the transaction show. */
  entries: Entries;
}

/**
 * Adds an awake instance to the run of a command. {@link openFields} must follow. For a nested call, this runs within the
 * user's code, which a time limit may end at any statement. So the means to undo precede all that needs them.
 */
export function addInstance(
  command: Command,
  call: InstanceCall,
  stored: StoredEntity | undefined,
  observers: ChangeObservers,
): InstanceChange {
  const change = command.add(call);
  // `sessionEnded()` may release whatever the command creates, also without a stored session.
  if (call.machine.instance.sessionEnded && command.isInBriefSession) command.needsLease = true;
  change.record = stored && openRecord(change, stored);
  const { machine, operation } = call;
  const { proxies } = command.group;
  // Only the first instance is sure to run no further command, whose proof would differ.
  const proof = change.isNested ? undefined : operation.findProof?.(machine);
  change.fields = command.hasLogs
    ? new LoggedFields(machine, observers, proxies, proof)
    : new CheckpointedFields(machine, observers, proxies);
  return change;
}

export function openFields({ command, fields, group, machine, record }: InstanceChange): void {
  fields.log?.open();
  // New fields may differ because of their code, and the digest does not show that yet.
  if (!command.hasLogs || record?.hasNewFields) return;
  fields.log?.traceReads(group.calls.digest.reads, machine.id ^ hashKey(machine.key ?? ''));
}

/** Must precede the first command. The entity must be awake. */
export function openRecord(change: InstanceChange, stored: StoredEntity): RecordChange {
  const { argumentBytes, command, group, isNested, machine, tables } = change;
  const { entity, store } = stored;
  const { exists, header } = entity;
  const { version } = store;
  const session =
    machine.instance.sessionEnded && command.cause !== 'session-end' ? command.session : undefined;
  const addsSession = session !== undefined && !header.sessions.includes(session);
  return {
    stored,
    hasNewFields: !exists || header.version !== version,
    newSession: addsSession ? session : undefined,
    charge:
      (header.meter ?? command.principal?.quotas) &&
      new MeteredCommand({
        quotas: group.quotas,
        entity,
        entriesBefore: exists ? store.indexer.selectActive(header.entries) : undefined,
        tables,
        version: store.behaviour,
        command,
        isNested,
        argumentBytes,
        addsSession,
      }),
    entries: header.entries,
  };
}

/** Runs the index methods. Follows each command, while its fields can still be undone. */
export function updateEntries({ command, isDestroyed, machine, record }: InstanceChange): void {
  if (!record) return;
  const { entity, store } = record.stored;
  const entries = isDestroyed ? NO_ENTRIES : store.indexer.read(machine);
  store.indexer.update(command.rows, entity.key, record.entries, entries);
  record.entries = entries;
}

export function commitRecord(change: InstanceChange, record: RecordChange): void {
  const { argumentBytes, fields, group, isDestroyed, machine, newOwner } = change;
  const { entity, store } = record.stored;
  const { header } = entity;
  const hasKnownWrites = entity.exists && !isDestroyed;
  group.live.find(machine.id)?.invalidateEntity(entity.key, hasKnownWrites ? fields.log : undefined);
  if (isDestroyed) return store.destroy(entity);
  header.entries = record.entries;
  header.meter = record.charge?.commit();
  header.owner = newOwner ?? header.owner;
  if (record.newSession !== undefined) header.sessions = [...header.sessions, record.newSession];
  entity.footprint.addArguments(argumentBytes);
  store.commit(entity);
}
