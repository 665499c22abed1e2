/** The leader's side of an erasure: small steps in one part of a group. `eraser.ts` puts them in order. */
import { createRefusal, DecoraftError } from '../../toolkit/base/index.js';
import {
  checkEntityKey,
  DEFAULT_GROUP,
  type EntityAddress,
  type ErasureTargets,
  getClusterLine,
  isChildGroup,
  isWorkflow,
  type MachineId,
  MAX_ERASED_ENTITIES,
} from '../../toolkit/protocol/index.js';
import { type OperatorRequest, OperatorService, ServerGroups } from '../../toolkit/server/index.js';
import { rpc } from '../../toolkit/service/index.js';
import type { Replica } from '../../toolkit/state-machine/index.js';
import { isDerived } from '../../toolkit/state-machine/registry/derived.js';
import { GroupBackup } from '../backup/index.js';
import { findTable } from '../placement/index.js';
import { Split } from '../split/index.js';
import type { CleanupFailures } from './cleanup.js';
import {
  type ExportedEntity,
  exportEntity,
  exportLetter,
  type ExportOptions,
  exportRows,
  type RowPage,
} from './export.js';
import type { EraseProposal } from './feature.js';
import { getErasureFingerprint } from './memory.js';
import {
  createMatcher,
  findTraces,
  listOwnerAddresses,
  scanEntities,
  type ScanPage,
  type Traces,
} from './search.js';

/** Far longer than the deadline of a usual command. See `EraseProposal.replyGraceMs`. */
const MAX_REPLY_GRACE_MS = 600_000;

export interface EraseRequest extends ErasureTargets {
  readonly keepsParents: boolean;
  readonly skipsCleanup?: boolean;
  /** For a part of a split group: the time of the record that its root has written. */
  readonly timeMs: number | undefined;
}

export type Search = Omit<ErasureTargets, 'shared'>;

export type Scan = Search & { readonly after: EntityAddress | undefined; readonly includesCreated: boolean };

export interface PartDescription {
  readonly singleMachines: readonly string[];
  readonly namedSubscriptions: readonly string[];
  /** The URLs of histories in the backup's store that this cluster does not continue. */
  readonly otherHistories: readonly string[];
  readonly children: readonly string[];
  readonly isSplitting: boolean;
  /** The numbers of the items in the queues to other parts. */
  readonly lastQueued: number;
  readonly firstQueued: number;
}

export interface EraseResult {
  readonly timeMs: number;
  readonly failedCleanups: CleanupFailures;
  /** For how long copies may outlive the erasure. */
  readonly nodeAgeMs: number;
  readonly backupAgeMs: number | undefined;
}

/** The steps of an erasure in one part of a group. Use `Eraser`, which puts them in order. All are safe to repeat. */
export class ErasureService extends OperatorService {
  static override readonly roles = ['decoraft:admin', 'decoraft:backend'];

  /** Only `main` has placed groups. */
  @rpc async listGroups(): Promise<readonly { readonly name: string; readonly isDeclared: boolean }[]> {
    const { request } = this;
    await readReplica(request);
    const table = findTable(request.leader);
    const names = table?.view().groups.map(({ name }) => name) ?? [];
    const roots = names.filter((name) => !isChildGroup(name) && table?.isFounded(name));
    const { placed } = ServerGroups.of(request.group.server);
    return roots.map((name) => ({ name, isDeclared: placed?.isDeclared(name) ?? false }));
  }

  @rpc async describe(): Promise<PartDescription> {
    const { request } = this;
    const replica = await readReplica(request);
    const { copy, lastNumber = 0, links = [], purge } = replica.find(Split)?.state ?? {};
    const singles = listMachines(replica).filter(({ machine }) => !replica.entities.stores.has(machine));
    return {
      singleMachines: singles.map(({ name }) => name),
      namedSubscriptions: replica.features.named.all.map(({ name }) => name),
      otherHistories: request.group.findPart(GroupBackup)?.otherHistories ?? [],
      children: replica.childGroups,
      isSplitting: (copy ?? purge) !== undefined,
      lastQueued: lastNumber,
      firstQueued: Math.min(...links.map(({ outgoing }) => outgoing[0]?.number ?? Infinity)),
    };
  }

  @rpc async findEntity(
    name: string,
    key: string,
  ): Promise<{
    readonly machine: MachineId;
    readonly exists: boolean;
    readonly isRun: boolean;
    readonly isDerived?: boolean;
  }> {
    const { request } = this;
    const replica = await readReplica(request);
    const { entities, features } = replica;
    const keyed = listMachines(replica).filter(({ machine }) => entities.stores.has(machine));
    const found = keyed.find((definition) => definition.name === name);
    const store = found && entities.stores.get(found.machine);
    if (!store) {
      const names = keyed.map((definition) => definition.name).join(', ') || 'none';
      const message = `group ${request.group.group} has no entities or workflow named ${name}; it has ${names}`;
      throw new DecoraftError('NotFound', message);
    }
    checkEntityKey(name, key);
    const exists = features.ownership.holds(store.machine.id, key) && store.readRecord(key) !== undefined;
    const { id, instance, table } = store.machine;
    return { machine: id, exists, isRun: isWorkflow(table), isDerived: isDerived(instance) };
  }

  @rpc async listOwnerAddresses(principal: string): Promise<readonly EntityAddress[]> {
    return listOwnerAddresses(await readReplica(this.request), principal);
  }

  @rpc async scan(page: Scan): Promise<ScanPage> {
    const { after, includesCreated, ...search } = page;
    const matcher = { ...createMatcher(search), includesCreated };
    return scanEntities(await readReplica(this.request), matcher, after, search.principals.length === 0);
  }

  @rpc async findTraces(search: Search): Promise<Traces> {
    return findTraces(await readReplica(this.request), createMatcher(search), search.entities);
  }

  @rpc async exportEntity(entity: EntityAddress & ExportOptions): Promise<ExportedEntity | undefined> {
    return exportEntity(await readReplica(this.request), entity);
  }

  @rpc async exportRows(
    entity: EntityAddress & ExportOptions,
    table: string,
    after?: string,
  ): Promise<RowPage> {
    return exportRows(await readReplica(this.request), entity, table, after);
  }

  @rpc async exportLetter(letter: ExportOptions & { readonly id: number }): Promise<string | undefined> {
    return exportLetter(await readReplica(this.request), letter);
  }

  @rpc async erase(targets: EraseRequest): Promise<EraseResult> {
    const { request } = this;
    const { group } = request;
    const { features } = await readReplica(request);
    checkTargets(targets);
    const { entities, principals, timeMs = Math.ceil(request.leader.logClock.now()) } = targets;
    const record = { timeMs, fingerprints: [...principals, ...entities].map(getErasureFingerprint) };
    const backup = group.findPart(GroupBackup);
    if (!features.ownership.isChild) {
      await backup?.assertWritable();
      // Before the entry: a repeated erasure would no longer find the entities, and so never record them.
      await backup?.archive.openErasures(group.group).add(getLine(request), record);
      // Not a count of entities: an erasure also covers the user's key in machines that have no such entity.
      request.audit('a caller requests an erasure', {
        fingerprint: record.fingerprints[0],
        checkedKeys: entities.length,
      });
    }
    const { maxHistoryMs } = group.settings;
    const replyGraceMs = Math.min(maxHistoryMs, MAX_REPLY_GRACE_MS);
    const proposal: EraseProposal = { ...targets, ...record, kind: 'erasure.erase', replyGraceMs };
    return {
      timeMs,
      failedCleanups: (await request.propose<CleanupFailures | undefined>(proposal)) ?? [],
      nodeAgeMs: replyGraceMs + maxHistoryMs,
      backupAgeMs: backup && replyGraceMs + backup.maxAgeMs,
    };
  }
}

/** Resolves when the leader has applied all that was acknowledged before the call. */
async function readReplica({ leader }: OperatorRequest): Promise<Replica> {
  await leader.reads.linearize();
  await leader.snapshots.whenRestored();
  leader.replica.assertReady();
  return leader.replica;
}

/** Each group has a cluster ID of its own, and that of `main` stands for all. */
function getLine({ group }: OperatorRequest): string {
  const main = ServerGroups.of(group.server).find(DEFAULT_GROUP) ?? group;
  const clusterId = main.node?.members.clusterId;
  if (clusterId) return getClusterLine(clusterId);
  throw createRefusal('Unavailable', 'the group main has not started on this node; retry the erasure');
}

function listMachines({ machines }: Replica) {
  return machines.activations.listed.filter(({ name }) => !name.startsWith('decoraft.'));
}

function checkTargets({ entities, principals, shared, timeMs = 0 }: EraseRequest): void {
  // Snapshots and backups could not store another time.
  if (!Number.isSafeInteger(timeMs) || timeMs < 0)
    throw new DecoraftError('InvalidArgument', `timeMs must be whole milliseconds since 1970, got ${timeMs}`);
  const addresses = [...entities, ...shared];
  for (const { key } of addresses) checkEntityKey('erase', key);
  for (const id of principals) checkErasedPrincipal(id);
  if (principals.length <= 1 && addresses.length <= MAX_ERASED_ENTITIES) return;
  const message = `a step of an erasure takes one principal and ${MAX_ERASED_ENTITIES} entities`;
  throw new DecoraftError('InvalidArgument', `${message}, got ${principals.length} and ${addresses.length}`);
}

/** The reserved IDs stand for many callers: all nodes, all holders of the secret, or all anonymous clients. */
export function checkErasedPrincipal(id: unknown): void {
  if (typeof id === 'string' && id !== '' && !id.startsWith('decoraft:')) return;
  const message = `principal must be the ID in the token of a user, got ${JSON.stringify(id)}`;
  throw new DecoraftError('InvalidArgument', message);
}
