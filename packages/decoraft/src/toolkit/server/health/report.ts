/** The report of one replica, for a check of the cluster. */
import { hasCode, NO_BYTES } from '../../base/index.js';
import { type DashboardGroup, findDashboardProblems } from '../../dashboard/server.js';
import { countOpenDescriptors, getDescriptorLimit } from '../../descriptors/index.js';
import { callPeer, fetchGroupInfo, type PeerPorts } from '../../host/index.js';
import {
  DEFAULT_GROUP,
  type Finding,
  GROUP_METHOD,
  type GroupInfo,
  groupServiceName,
  type Problem,
  toProblem,
} from '../../protocol/index.js';
import { decodeValue, encodeValue, type Method, serviceId } from '../../rpc/index.js';
import { findInInfo } from './replica-problems.js';

const MAX_DESCRIPTOR_FRACTION = 0.75;

export interface ReplicaReport {
  /** `undefined` unless the replica serves. */
  readonly info: GroupInfo | undefined;
  readonly problems: readonly Problem[];
  /**
   * Nodes that may fail together have the same zone. Empty in a container without a configured zone.
   * `undefined` in a simulation, and for a group other than `main`.
   */
  readonly zone?: string | undefined;
}

/** One group on this node. Implemented by `GroupStatus`. */
interface ReportingGroup extends DashboardGroup {
  readonly nodeId: string;
  readonly zone: string | undefined;
  readInfo(): GroupInfo | undefined;
  findProblems(info: GroupInfo | undefined): readonly Problem[];
}

/** Includes the checks that cost too much for each readiness probe. Dashboards take up to 1 s. Calls no other node. */
export async function createReport(group: ReportingGroup): Promise<ReplicaReport> {
  const ofMachines = group.servingNode?.isLeader ? await findDashboardProblems(group) : [];
  const ofProcess = group.group === DEFAULT_GROUP ? findLowDescriptors() : [];
  const place = { group: group.group, node: group.nodeId };
  const costly = [...ofMachines, ...ofProcess].map((finding) => toProblem(finding, place));
  const info = group.readInfo();
  return { info, problems: [...group.findProblems(info), ...costly], zone: group.zone };
}

function findLowDescriptors(): readonly Finding[] {
  const limit = getDescriptorLimit();
  const open = countOpenDescriptors() ?? 0;
  if (open <= MAX_DESCRIPTOR_FRACTION * limit) return [];
  return [{ code: 'descriptors-low', message: `${open} of ${limit} file descriptors are in use` }];
}

export function createReportMethod(group: ReportingGroup): Method {
  return {
    kind: 'unary',
    name: GROUP_METHOD.report,
    handle: async () => encodeValue(await createReport(group)),
  };
}

/**
 * Requests the report of another node. If that node denies permission, the report has only the problems that
 * its `GroupInfo` shows, plus `node-unchecked`. Throws like `callPeer`.
 */
export async function fetchReport(
  ports: PeerPorts,
  {
    address,
    group,
    timeoutMs,
  }: { readonly address: string; readonly group: string; readonly timeoutMs: number },
): Promise<ReplicaReport> {
  const peer = { address, service: serviceId(groupServiceName(group)), timeoutMs };
  try {
    const response = await callPeer(ports, { ...peer, method: GROUP_METHOD.report, payload: NO_BYTES });
    return decodeValue(response) as ReplicaReport;
  } catch (thrown) {
    if (!hasCode(thrown, 'PermissionDenied')) throw thrown;
    const info = await fetchGroupInfo(ports, peer);
    const findings = [...findInInfo(info, group), REFUSED];
    return { info, problems: findings.map((finding) => toProblem(finding, { group, node: info.id })) };
  }
}

const REFUSED: Finding = { code: 'node-unchecked', message: 'this token may not read its list of problems' };
