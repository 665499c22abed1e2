/** The record of an entity within a transaction. Only the commit changes its header. */
import type { SessionId } from '../../protocol/index.js';
import { type Entries, NO_ENTRIES } from '../replica/common/stored-entries.js';
import type { Entity } from '../store/entities/entity.js';
import type { EntityStore } from '../store/entities/entity-store.js';
import { MeteredCommand } from '../store/entities/meter.js';
import type { InstanceChange } from './changes.js';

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

/** Must precede the first command. The entity must be awake. */
export function openRecord(change: InstanceChange, stored: StoredEntity): RecordChange {
  const { group, invocation, machine, obstacles, position, tables } = change;
  const { entity, store } = stored;
  const { exists, header } = entity;
  const { version } = store;
  const session =
    machine.instance.sessionEnded && position.cause !== 'session-end' ? position.session : undefined;
  const addsSession = session !== undefined && !header.sessions.includes(session);
  const argumentBytes = invocation.args.length;
  const { quotas } = group;
  const entriesBefore = exists ? store.indexer.selectActive(header.entries) : undefined;
  return {
    stored,
    hasNewFields: !exists || header.version !== version,
    newSession: addsSession ? session : undefined,
    charge:
      (header.meter ?? position.principal?.quotas) &&
      new MeteredCommand({
        quotas,
        entity,
        entriesBefore,
        tables,
        version: store.behaviour,
        position,
        obstacles,
        argumentBytes,
        addsSession,
      }),
    entries: header.entries,
  };
}

/** Runs the index methods. Follows each command, while its fields can still be undone. */
export function updateEntries({ changes, isDestroyed, machine, record }: InstanceChange): void {
  if (!record) return;
  const { entity, store } = record.stored;
  const entries = isDestroyed ? NO_ENTRIES : store.indexer.read(machine);
  store.indexer.update(changes.rows, entity.key, record.entries, entries);
  record.entries = entries;
}

export function commitRecord(change: InstanceChange, record: RecordChange): void {
  const { fields, group, invocation, isDestroyed, machine, newOwner } = change;
  const { entity, store } = record.stored;
  const { header } = entity;
  const hasKnownWrites = entity.exists && !isDestroyed;
  group.live.find(machine.id)?.invalidateEntity(entity.key, hasKnownWrites ? fields.log : undefined);
  if (isDestroyed) return store.destroy(entity);
  header.entries = record.entries;
  header.meter = record.charge?.commit();
  header.owner = newOwner ?? header.owner;
  if (record.newSession !== undefined) header.sessions = [...header.sessions, record.newSession];
  entity.footprint.addArguments(invocation.args.length);
  store.commit(entity);
}
