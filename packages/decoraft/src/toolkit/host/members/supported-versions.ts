import { ByteReader, ByteWriter, DecoraftError, getErrorMessage, hash128 } from '../../base/index.js';
import {
  encodeOperationTable,
  GROUP_METHOD,
  type MachineDefinition,
  type MachineId,
  type OperationTable,
} from '../../protocol/index.js';
import { findUnfilled, getApplication, isWithdrawn, type Replica } from '../../state-machine/index.js';
import type { NodeView } from '../common/node-view.js';
import type { HostPorts } from '../common/ports.js';
import { getElectionTimeoutMs, type HostSettings } from '../common/settings.js';
import { callPeer } from '../peers/call-peer.js';

/** One version of a machine that a server can run. */
export interface SupportedVersion {
  readonly machine: MachineId;
  readonly version: number;
  /** Hash of the operation table. Servers with equal hashes validate and run calls alike. */
  readonly table: string;
}

/** The machine versions that a server can run. */
export interface SupportedVersions {
  readonly id: string;
  readonly offers: readonly SupportedVersion[];
}

/** The response to a query for supported versions. */
export interface MemberVersions extends SupportedVersions {
  readonly appliedIndex: number;
}

/** A version that this server can run, with the definition to propose for it. */
export interface LocalSupportedVersion extends SupportedVersion {
  readonly application: string;
  /** See `Code.release`. */
  readonly release: number;
  readonly activated: MachineDefinition;
}

const texts = new WeakMap<OperationTable, { readonly text: string; readonly hash: string }>();

/** Returns the versions of these classes, by default of the newest class of each machine. */
export function getLocalSupportedVersions(
  { machines }: Replica,
  classes = machines.runnable(),
): readonly LocalSupportedVersion[] {
  return Array.from(classes, ({ id: machine, name, table, version }) => {
    const { hash, text } = getTableText(table);
    const release = table.code?.release ?? 1;
    const application = getApplication({ name, table });
    return {
      machine,
      application,
      version,
      release,
      table: hash,
      activated: { machine, name, version, table: text },
    };
  });
}

/**
 * Returns the versions that the group should switch to now: none until a call needs one or one cannot wait,
 * and then all. The first activation already keeps the previous build from starting, and a new version may
 * send messages to the additions of other machines.
 *
 * @param ignoresRoot Includes the versions that a part of a split group may only activate after its root.
 */
export function getDueVersions(
  replica: Replica,
  used: ReadonlySet<MachineId>,
  { ignoresRoot = false } = {},
): readonly LocalSupportedVersion[] {
  const { machines } = replica;
  const unfilled = listUnfilled(replica);
  const others = [...machines.runnable()].filter((own) => {
    if (unfilled.has(getApplication(own))) return false;
    if (!ignoresRoot && !replica.upgrades.mayActivate(own)) return false;
    if (replica.upgrades.isRollingBack(getApplication(own), own.table)) return false;
    const activated = machines.activations.of(own.id)?.activated;
    const target = machines.findTarget(own.id)?.activated;
    if (!target) return !replica.upgrades.isBarred(own.id);
    if (isWithdrawn(activated, own.table) || own.version < (activated?.version ?? 0)) return false;
    return target.version !== own.version || target.table !== getTableText(own.table).text;
  });
  const switching = others.map(({ id }) => id);
  const whole = others.filter(({ table }) => !replica.upgrades.isPartial(table.code, switching));
  const isDue = whole.some((own) => used.has(own.id) || !replica.upgrades.canWaitForUse(own));
  return getLocalSupportedVersions(replica, isDue ? whole : []);
}

/** Returns the applications whose newest release must wait, each with the derived machine that it awaits. */
export function listUnfilled({ machines }: Replica): ReadonlyMap<string, string> {
  const unfilled = new Map<string, string>();
  for (const own of machines.runnable()) {
    const isActive = machines.activations.of(own.id)?.activated.table === getTableText(own.table).text;
    const awaited = isActive ? undefined : findUnfilled(machines, own);
    if (awaited !== undefined) unfilled.set(getApplication(own), awaited);
  }
  return unfilled;
}

export const hashOperationTable = (text: string): string => hash128(new TextEncoder().encode(text));

function getTableText(table: OperationTable): { readonly text: string; readonly hash: string } {
  const cached = texts.get(table);
  if (cached) return cached;
  const text = encodeOperationTable(table);
  const encoded = { text, hash: hashOperationTable(text) };
  texts.set(table, encoded);
  return encoded;
}

export function encodeSupportedVersions({ appliedIndex, id, offers }: MemberVersions): Uint8Array {
  const writer = new ByteWriter(256).text(id).u53(appliedIndex).u32(offers.length);
  for (const { machine, table, version } of offers) writer.u32(machine).u32(version).text(table);
  return writer.finish();
}

/** @throws DecoraftError `InvalidArgument` if the bytes are malformed. */
export function decodeSupportedVersions(bytes: Uint8Array): MemberVersions {
  const reader = new ByteReader(bytes);
  const id = reader.text();
  const appliedIndex = reader.u53();
  const offers: SupportedVersion[] = [];
  for (let left = reader.u32(); left > 0; left--) {
    offers.push({ machine: reader.u32() as MachineId, version: reader.u32(), table: reader.text() });
  }
  reader.end();
  return { id, appliedIndex, offers };
}

export interface QueryMemberOptions {
  readonly service: number;
  readonly settings: HostSettings;
  readonly ports: HostPorts;
}

/** Queries the supported versions and the applied index of a member; `undefined` if it does not respond. */
export async function queryMember(
  node: NodeView,
  id: string,
  { ports, service, settings }: QueryMemberOptions,
): Promise<MemberVersions | undefined> {
  const address = node.members.findAddress(id);
  if (address === undefined) return undefined;
  const timeoutMs = 2 * getElectionTimeoutMs(settings);
  try {
    const call = { address, service, method: GROUP_METHOD.machines, payload: encodeQuery(node), timeoutMs };
    const response = decodeSupportedVersions(await callPeer(ports, call));
    return response.id === id ? response : undefined;
  } catch (thrown) {
    ports.logger.log('debug', 'could not query the machine versions of a node', {
      member: id,
      reason: getErrorMessage(thrown),
    });
    return undefined;
  }
}

/** Answers another server's query for supported versions. @throws DecoraftError `ClusterMismatch` */
export function handleSupportedVersions(node: NodeView, payload: Uint8Array): Uint8Array {
  const cluster = new ByteReader(payload).u32();
  if (cluster !== node.cluster) {
    throw new DecoraftError('ClusterMismatch', 'the request comes from another cluster');
  }
  const { id, replica } = node;
  return encodeSupportedVersions({
    id,
    appliedIndex: replica.appliedIndex,
    offers: getLocalSupportedVersions(replica),
  });
}

const encodeQuery = ({ cluster }: NodeView): Uint8Array => new ByteWriter(4).u32(cluster).finish();
