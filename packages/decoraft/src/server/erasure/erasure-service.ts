/** The leader's side of an erasure: small steps in one part of a group. `eraser.ts` puts them in order. */
import type { Archive } from '../../archive/index.js';
import { DecoraftError, getErrorMessageWithoutCode, hasCode } from '../../base/index.js';
import { getLeaderNode, type GroupHost, type RaftNode } from '../../host/index.js';
import {
  checkEntityKey,
  encodeProposal,
  type EntityAddress,
  type ErasureTargets,
  GROUP_METHOD,
  isChildGroup,
  isWorkflow,
  MAX_ERASED_ENTITIES,
} from '../../protocol/index.js';
import { findTable } from '../../replay/index.js';
import { type CallContext, decodeValue, encodeValue, type Method } from '../../rpc/index.js';
import {
  type CleanupFailures,
  createMatcher,
  exportEntity,
  exportLetter,
  type ExportOptions,
  exportRows,
  findTraces,
  getErasureFingerprint,
  listOwnerAddresses,
  scanEntities,
} from '../../state-machine/features/erasure/index.js';

/** Far longer than the deadline of a usual command. See `EraseProposal.replyGraceMs`. */
const MAX_REPLY_GRACE_MS = 600_000;

interface Backup {
  readonly archive: Archive;
  readonly maxAgeMs: number;
  readonly otherHistories: readonly string[];
}

interface ErasureServiceOptions {
  readonly host: GroupHost;
  readonly maxHistoryMs: number;
  readonly backup: Backup | undefined;
  readonly isDeclared: (group: string) => boolean;
}

interface EraseRequest extends ErasureTargets {
  readonly keepsParents: boolean;
  readonly skipsCleanup?: boolean;
  /** For a part of a split group: the time of the record that its root has written. */
  readonly timeMs: number | undefined;
}

type Search = Omit<ErasureTargets, 'shared'>;

type Scan = Search & { readonly after: EntityAddress | undefined; readonly includesCreated: boolean };

/** A request is the name of a step, and its argument. All steps are safe to repeat. */
export type ErasureSteps = ReturnType<typeof createSteps>;

export function createErasureMethod(options: ErasureServiceOptions): Method {
  async function handle(payload: Uint8Array, context: CallContext): Promise<Uint8Array> {
    const node = getLeaderNode(options.host);
    await node.reads.linearize();
    await node.snapshots.whenRestored();
    node.replica.split.assertReady();
    const steps = createSteps(options, node, context);
    const { argument, step } = Object(decodeValue(payload)) as { step: keyof ErasureSteps; argument: never };
    if (!Object.hasOwn(steps, step))
      throw new DecoraftError('InvalidArgument', `an erasure has no step ${step}; use ClusterAdmin`);
    return encodeValue(await steps[step](argument));
  }
  return { kind: 'unary', name: GROUP_METHOD.erase, handle };
}

function createSteps(options: ErasureServiceOptions, node: RaftNode, context: CallContext) {
  const { replica } = node;
  const { entities, machines, split } = replica;
  const listMachines = () => machines.activations.listed.filter(({ name }) => !name.startsWith('decoraft.'));
  return {
    /** Only `main` has placed groups. */
    listGroups() {
      const table = findTable(node);
      const names = table?.view().groups.map(({ name }) => name) ?? [];
      const roots = names.filter((name) => !isChildGroup(name) && table?.isFounded(name));
      return roots.map((name) => ({ name, isDeclared: options.isDeclared(name) }));
    },
    describe() {
      const { copy, lastNumber, links, purge } = split.state;
      const singles = listMachines().filter(({ machine }) => !entities.stores.has(machine));
      return {
        singleMachines: singles.map(({ name }) => name),
        namedSubscriptions: replica.named.all.map(({ name }) => name),
        otherHistories: options.backup?.otherHistories ?? [],
        children: split.children.map(({ group }) => group),
        isSplitting: (copy ?? purge) !== undefined,
        /** The numbers of the items in the queues to other parts. */
        lastQueued: lastNumber,
        firstQueued: Math.min(...links.map(({ outgoing }) => outgoing[0]?.number ?? Infinity)),
      };
    },
    findEntity({ key, name }: { readonly name: string; readonly key: string }) {
      const keyed = listMachines().filter(({ machine }) => entities.stores.has(machine));
      const found = keyed.find((definition) => definition.name === name);
      const store = found && entities.stores.get(found.machine);
      if (!store) {
        const names = keyed.map((definition) => definition.name).join(', ') || 'none';
        const message = `group ${options.host.group} has no entities or workflow named ${name}; it has ${names}`;
        throw new DecoraftError('NotFound', message);
      }
      checkEntityKey(name, key);
      const exists = split.holds(store.machine.id, key) && store.readRecord(key) !== undefined;
      return { machine: store.machine.id, exists, isRun: isWorkflow(store.machine.table) };
    },
    listOwnerAddresses: (principal: string) => listOwnerAddresses(replica, principal),
    scan({ after, includesCreated, ...search }: Scan) {
      const matcher = { ...createMatcher(search), includesCreated };
      return scanEntities(replica, matcher, after, search.principals.length === 0);
    },
    findTraces: (request: Search) => findTraces(replica, createMatcher(request), request.entities),
    exportEntity: (request: EntityAddress & ExportOptions) => exportEntity(replica, request),
    exportRows: (
      request: EntityAddress & ExportOptions & { readonly table: string; readonly after: string | undefined },
    ) => exportRows(replica, request, request.table, request.after),
    exportLetter: (request: ExportOptions & { readonly id: number }) => exportLetter(replica, request),
    erase: (request: EraseRequest) => erase(options, node, context, request),
  };
}

async function erase(
  { backup, host, maxHistoryMs }: ErasureServiceOptions,
  node: RaftNode,
  { caller }: CallContext,
  request: EraseRequest,
) {
  checkTargets(request);
  const { entities, principals, timeMs = Math.ceil(node.logClock.now()) } = request;
  const record = { timeMs, fingerprints: [...principals, ...entities].map(getErasureFingerprint) };
  const replyGraceMs = Math.min(maxHistoryMs, MAX_REPLY_GRACE_MS);
  const proposal = encodeProposal({ ...request, ...record, kind: 'erase', replyGraceMs });
  if (!node.replica.split.isChild) {
    await backup?.archive.assertKnownFormat(host.group).catch((cause: unknown) => {
      if (!hasCode(cause, 'Unimplemented')) throw cause;
      // With that code, the caller would try other nodes until its deadline.
      throw new DecoraftError('InvalidArgument', getErrorMessageWithoutCode(cause), { cause });
    });
    // Before the entry: a repeated erasure would no longer find the entities, and so never record them.
    await backup?.archive.openErasures(host.group).add(record);
    host.ports.logger.log('warn', 'a caller requests an erasure', {
      principal: caller?.principal.id,
      fingerprint: record.fingerprints[0],
      // Not a count of entities: an erasure also covers the user's key in machines that have no such entity.
      checkedKeys: entities.length,
    });
  }
  const { outcome } = await node.proposer.proposeStamped(proposal, caller);
  if (outcome.kind === 'error') throw new DecoraftError(outcome.code, outcome.message);
  const failedCleanups = outcome.value.length > 0 ? (decodeValue(outcome.value) as CleanupFailures) : [];
  return {
    timeMs,
    failedCleanups,
    /** For how long copies may outlive the erasure. */
    nodeAgeMs: replyGraceMs + maxHistoryMs,
    backupAgeMs: backup && replyGraceMs + backup.maxAgeMs,
  };
}

function checkTargets({ entities, principals, shared }: ErasureTargets): void {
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
