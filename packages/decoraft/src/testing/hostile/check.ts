import { getErrorMessage, LIMITS } from '../../toolkit/base/index.js';
import {
  createRestoredSnapshot,
  GroupState,
  MemberDirectory,
  readNodeSnapshot,
} from '../../toolkit/host/index.js';
import { FEATURE_STATES } from '../../node/index.js';
import { machineId, MASTER_MACHINE, memberRecord } from '../../toolkit/protocol/index.js';
import type { LogStore } from '../../toolkit/raft/index.js';
import { testProject } from '../../toolkit/project/index.js';
import { decodeValue, encodeValue } from '../../toolkit/rpc/index.js';
import { DEFAULT_QUOTAS } from '../../toolkit/rpc/server/index.js';
import { Replica } from '../../toolkit/state-machine/index.js';
import { type ExportedSnapshot, exportSnapshot } from '../../toolkit/storage/index.js';
import type { StateHashes } from '../checkers/client-guarantees.js';
import { InvariantViolated } from '../checkers/history.js';
import { PROBE, ProgressProbe } from '../client-monitor.js';
import type { SimulatedCluster } from '../cluster.js';
import type { Check, Machines } from '../options.js';
import type { World } from '../world.js';
import { HOSTILE, HOSTILE_QUOTAS } from './client.js';
import { STASHES, TARGET, type Target } from './target.js';

/**
 * A new leader does not count the entries that it has not applied yet, and the key of a topic exceeds its
 * arguments.
 */
const QUOTA_SLACK = 4;
const MAX_SESSIONS = QUOTA_SLACK * HOSTILE_QUOTAS.sessions;
const MAX_SUBSCRIPTION_BYTES = QUOTA_SLACK * HOSTILE_QUOTAS.subscriptions * 256;

const proceed = async (): Promise<void> => undefined;

/**
 * Checks what a hostile client must not achieve: undeclared properties in a command, more than its quotas,
 * and a snapshot that does not restore. Reads every snapshot from its disk, and restores it as a node and as
 * a backup would.
 *
 * @param hashes The hashes of the running nodes, by index.
 */
export function createHostileCheck(world: World, cluster: SimulatedCluster, hashes: StateHashes): Check {
  const checkedIndexes = new Map<string, number>();
  return {
    stepped({ id, machines, raft }) {
      const { undeclared } = machines[TARGET] as Target;
      if (undeclared) throw violate('declared-types', `a command received the property ${undeclared}`, id);
      const { log } = raft;
      const index = log?.snapshot()?.index;
      const node = cluster.nodes.find((each) => each.raft === raft);
      if (!log || !node || index === undefined || checkedIndexes.get(id) === index) return;
      checkedIndexes.set(id, index);
      node.process?.schedule(0, 'check-snapshot', () => {
        checkSnapshot(id, log, node.build, hashes).catch((error: unknown) => world.fail(error));
      });
    },
  };
}

async function checkSnapshot(
  id: string,
  log: LogStore,
  machines: Machines,
  hashes: StateHashes,
): Promise<void> {
  // The disk may fail, or the node may close it.
  const snapshot = await readWhole(log).catch(() => undefined);
  if (!snapshot) return;
  const group = new GroupState(new MemberDirectory(), createReplica(machines));
  const restored = createReplica(machines);
  try {
    await group.restore(snapshot, proceed);
    const identity = {
      clusterId: 'restored',
      index: snapshot.index,
      member: memberRecord({ id, address: 'a:1' }),
    };
    const stored = await readNodeSnapshot(snapshot.chunks());
    const { replica } = await readNodeSnapshot(
      createRestoredSnapshot(stored.replica, identity, FEATURE_STATES),
    );
    await restored.restoreFrom(replica);
  } catch (thrown) {
    throw violate('readable-snapshots', getErrorMessage(thrown), id, snapshot.index);
  }
  hashes.applied(`the snapshot of ${id}`, snapshot.index, group.stateHash);
  if ((await hashMachines(restored)) !== (await hashMachines(group.replica)))
    throw violate('readable-snapshots', 'the machines of a restored backup differ', id, snapshot.index);
  const excess = findExcess(group.replica);
  if (excess) throw violate('quotas', `the hostile client holds ${excess}`, id, snapshot.index);
}

/** Returns the newest snapshot with its data in memory. */
async function readWhole(log: LogStore): Promise<ExportedSnapshot | undefined> {
  const stored = await log.readSnapshot();
  if (!stored) return undefined;
  const chunks: Uint8Array[] = [];
  try {
    const exported = await exportSnapshot(stored, (task) => task());
    for await (const chunk of exported.chunks()) chunks.push(new Uint8Array(chunk));
    return {
      ...exported,
      async *chunks() {
        yield* chunks;
      },
    };
  } finally {
    await stored.close();
  }
}

function createReplica(machines: Machines): Replica {
  const replica = new Replica(
    { encode: encodeValue, decode: decodeValue },
    { project: testProject, features: FEATURE_STATES },
  );
  for (const [name, create] of Object.entries(machines)) replica.register(name, create());
  replica.register(PROBE, new ProgressProbe());
  return replica;
}

async function hashMachines(replica: Replica): Promise<string> {
  const all = await replica.view().hashes(proceed);
  return JSON.stringify(all.filter(({ machine }) => machine !== MASTER_MACHINE));
}

function findExcess({ entities, quotas, semantics, sessions, subscriptions }: Replica): string | undefined {
  // Accepted messages may take a user this far into debt. They store no idempotency keys.
  const { lightMessage: overdraft, message } = semantics.quotas.stopsAt;
  const { count } = entities.stores.get(machineId(STASHES))!.status;
  if (count > overdraft * HOSTILE_QUOTAS.entities) return `${count} entities`;
  for (const holding of ['storedBytes', 'machineBytes', 'keyBytes', 'timers', 'messages'] as const) {
    const used = quotas.getUsed(HOSTILE.id, holding);
    const factor = holding === 'keyBytes' ? message : overdraft;
    if (used > factor * HOSTILE_QUOTAS[LIMITS[holding].setting]) return `${used} ${holding}`;
  }
  const own = sessions.ofPrincipal(HOSTILE.id);
  if (own.length > MAX_SESSIONS) return `${own.length} sessions`;
  const lasting = own.find(({ timeoutMs }) => timeoutMs > DEFAULT_QUOTAS.sessionTimeoutMs);
  if (lasting) return `a session with a timeout of ${lasting.timeoutMs} ms`;
  let bytes = 0;
  for (const { id } of own) for (const { key } of subscriptions.ofSession(id)) bytes += key.length;
  return bytes > MAX_SUBSCRIPTION_BYTES ? `subscriptions of ${bytes} bytes` : undefined;
}

function violate(fact: string, finding: string, node: string, index?: number): InvariantViolated {
  return new InvariantViolated({ fact, finding, nodes: [node], indexes: index === undefined ? [] : [index] });
}
