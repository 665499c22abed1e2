import { createHash, timingSafeEqual } from 'node:crypto';
import { systemClock } from '../../toolkit/base/index.js';
import {
  DEFAULT_GROUP,
  describeProblem,
  describeUndecided,
  isUnready,
  type Problem,
  toProblem,
} from '../../toolkit/protocol/index.js';
import type { HttpRequest, HttpResponse, RpcServer } from '../../toolkit/rpc/server/index.js';
import type { Health } from '../../toolkit/service/standard/index.js';
import { getStatistics } from '../../toolkit/storage/index.js';
import {
  checkCluster,
  type CheckedGroup,
  type ClusterHealth,
  createReport,
  describePendingWrite,
  fetchReport,
  type RaftService,
} from '../../toolkit/server/index.js';
import { countExpiredMembers } from '../membership/index.js';
import {
  maskGroup,
  writeGroupMetrics,
  writeProblems,
  writeProcessMetrics,
  writeServerMetrics,
} from './metrics.js';
import { findNodeProblems } from './node-problems.js';
import { MetricsWriter, PROMETHEUS_CONTENT_TYPE } from './prometheus.js';
import { Readiness } from './readiness.js';

/** A write that takes this long hangs. A restart does not help a disk that is only slow. */
const MAX_FLUSH_MS = 60_000;
/** Longer than a node takes for its report. */
const REPORT_TIMEOUT_MS = 3_000;
const NEEDS_TOKEN =
  'for details, set DECORAFT_MONITOR_TOKEN and send the header Authorization: Bearer <DECORAFT_MONITOR_TOKEN>\n';
/** IP addresses, and names outside the public DNS. */
const PRIVATE_HOST = /^(?:[\d.]+|\[.*\]|[^.]*)$|\.(?:internal|local|localhost|svc)$/;

const hash = (text: string): Buffer => createHash('sha256').update(text).digest();

const toLines = (lines: readonly string[]): string => `${lines.join('\n')}\n`;

/** Options of {@link addMonitor}. */
export interface MonitorOptions {
  readonly server: RpcServer;
  /** Returns the current Raft groups of the server. */
  readonly groups: () => Iterable<RaftService>;
  /** The node is not ready after `drain()`, or while the whole server is set to `not-serving`. */
  readonly health?: Health | undefined;
  /** @internal Returns the placed groups of the cluster, also those on other nodes. */
  readonly listPlaced?: () => readonly CheckedGroup[];
  /** Like `monitorToken` of `startNode`. Default: `DECORAFT_MONITOR_TOKEN`. */
  readonly token?: string | undefined;
}

/** The probes and metrics of a node, for programs that also serve them in another way. */
export interface Monitor {
  /** Returns the reasons to restart the process; none if it is well. Never depends on other nodes. */
  checkLiveness(): readonly string[];
  /** Returns the reasons to send no clients to this node, within 750 ms; none if it is ready. */
  checkReadiness(): Promise<readonly string[]>;
  /** @internal Calls all nodes, and returns the problems of the whole cluster within 8 s. */
  checkCluster(): Promise<ClusterHealth>;
  /** Returns all measures in Prometheus' text format. */
  collectMetrics(): Promise<string>;
}

/** Serves `/livez`, `/readyz` and `/metrics` on the port of a server. `startNode` does this by itself. */
export function addMonitor(given: MonitorOptions): Monitor {
  const { server, token = server.options.variables['DECORAFT_MONITOR_TOKEN']?.trim() || undefined } = given;
  const options = { ...given, token };
  const [first] = options.groups();
  first?.groupStatus.addPart({ findProblems: () => findNodeProblems(server, options.health) });
  const check = shareWhilePending(() => checkFromNode(options));
  const readiness = new Readiness(options.groups, check);
  const findUnready = async (): Promise<readonly Problem[]> =>
    [...options.groups()].length > 0 ? readiness.check() : findServerProblems(options).filter(isUnready);
  const monitor: Monitor = {
    checkLiveness: () => checkLiveness(options),
    checkReadiness: shareWhilePending(async () => (await findUnready()).map(describeProblem)),
    checkCluster: check,
    collectMetrics: shareWhilePending(() => collectMetrics(options, check, (name) => name)),
  };
  // Without authentication, any caller can list the names anyway.
  const hidesNames = server.authenticates && options.token === undefined;
  const collectMasked = shareWhilePending(() =>
    collectMetrics(options, check, (name) => server.toPseudonym(name)),
  );
  const respond = (request: HttpRequest, problems: readonly string[]): HttpResponse => {
    const showsDetails = !hidesNames && mayRead(request, options);
    const waits = showsDetails ? describeAwaitedCalls(options) : [];
    if (problems.length === 0) return { status: 200, body: toLines(['ok', ...waits]) };
    return { status: 503, body: showsDetails ? toLines([...problems, ...waits]) : NEEDS_TOKEN };
  };
  server.route('/livez', (request) => respond(request, monitor.checkLiveness()));
  server.route('/readyz', async (request) => respond(request, await monitor.checkReadiness()));
  server.route('/metrics', async (request): Promise<HttpResponse> => {
    if (!mayRead(request, options))
      return { status: 401, body: NEEDS_TOKEN, headers: { 'www-authenticate': 'Bearer' } };
    return {
      status: 200,
      body: await (hidesNames ? collectMasked() : monitor.collectMetrics()),
      headers: { 'content-type': PROMETHEUS_CONTENT_TYPE },
    };
  });
  return monitor;
}

function mayRead(request: HttpRequest, { groups, token }: MonitorOptions): boolean {
  const { headers } = request;
  if (token !== undefined)
    return timingSafeEqual(hash(String(headers['authorization'])), hash(`Bearer ${token}`));
  return isOwnHost(request, groups());
}

/** Prevents DNS rebinding: a web page can point its own name at this node, but cannot change `Host`. */
export function isOwnHost({ headers, isEncrypted }: HttpRequest, groups: Iterable<RaftService>): boolean {
  const host = removePort(String(headers['host'] ?? ''));
  if (isEncrypted || PRIVATE_HOST.test(host)) return true;
  return [...groups].some(({ members }) => members.some(({ address }) => removePort(address) === host));
}

function removePort(address: string): string {
  return address.replace(/\.?(?::\d+)?$/, '').toLowerCase();
}

function describeAwaitedCalls({ groups }: MonitorOptions): readonly string[] {
  return [...groups()].flatMap(({ group, groupStatus: { awaitedCall } }) =>
    awaitedCall
      ? `group ${group}: waiting for a decision on entry ${awaitedCall.position.index}: ${describeUndecided(group, awaitedCall)}`
      : [],
  );
}

/** Makes concurrent callers share one run, so that a flood of requests does not reach the other nodes. */
function shareWhilePending<Result>(work: () => Promise<Result>): () => Promise<Result> {
  let pending: Promise<Result> | undefined;
  return () => (pending ??= work().finally(() => (pending = undefined)));
}

function checkLiveness({ groups }: MonitorOptions): readonly string[] {
  return [...groups()].flatMap((raft) => {
    const { failure, isDiskFull, log, servingNode } = raft.groupStatus;
    // Other groups fail on their own, and the node continues. The message of the failure may contain parts of the state.
    if (failure && raft.group === DEFAULT_GROUP)
      return `group ${raft.group}: stopped with ${failure.code}; see the log of this node`;
    // The log may also hang between two flushes, while it starts a segment. A restart frees no space.
    const stalledMs = isDiskFull ? 0 : (servingNode?.health.stalledMs ?? 0);
    const flushingMs = Math.max(stalledMs, (log && getStatistics(log)?.flushingMs) ?? 0);
    return flushingMs < MAX_FLUSH_MS ? [] : `group ${raft.group}: ${describePendingWrite(flushingMs)}`;
  });
}

/** Returns the problems of a server without groups, which only its address can name. */
function findServerProblems({ health, server }: MonitorOptions): readonly Problem[] {
  const place = { group: DEFAULT_GROUP, node: server.address };
  return findNodeProblems(server, health).map((finding) => toProblem(finding, place));
}

async function checkFromNode(options: MonitorOptions): Promise<ClusterHealth> {
  const { groups, listPlaced } = options;
  const replicas = new Map(Array.from(groups(), ({ group, groupStatus }) => [group, groupStatus]));
  const unplaced = [...replicas.values()].filter(({ isPlaced }) => !isPlaced);
  if (!unplaced[0]) return { problems: findServerProblems(options), failureTolerance: 0 };
  const checked = unplaced.map(({ address, group, members, node, nodeId }): CheckedGroup => {
    // A node that has not started has no members yet.
    const self = { id: nodeId, address, role: 'voter' } as const;
    return { name: group, members: members.length > 0 ? members : [self], cluster: node?.cluster };
  });
  const { nodeId, ports } = unplaced[0];
  return checkCluster([...checked, ...(listPlaced?.() ?? [])], {
    clock: ports.clock,
    readReport(group, { address, id }) {
      const own = id === nodeId && replicas.get(group);
      return own ? createReport(own) : fetchReport(ports, { address, group, timeoutMs: REPORT_TIMEOUT_MS });
    },
  });
}

async function collectMetrics(
  options: MonitorOptions,
  check: Monitor['checkCluster'],
  mask: MetricsWriter['mask'],
): Promise<string> {
  const out = new MetricsWriter(mask);
  const groups = [...options.groups()];
  const writing = groups.map((raft) =>
    writeGroupMetrics(out.with({ group: maskGroup(out, raft.group) }), raft.groupStatus),
  );
  const [health] = await Promise.all([check(), ...writing]);
  writeProblems(out, health);
  const failureTolerance = groups.length > 0 ? health.failureTolerance : undefined;
  /** The least of all groups, counting only voters that are up to date. A plain server has none. */
  out.gauge('decoraft_failure_tolerance', 'Further nodes that may fail.', failureTolerance);
  out.gauge('decoraft_groups', 'Groups on this node.', groups.length);
  out.gauge('decoraft_groups_led', 'Groups led by this node.', groups.filter((raft) => raft.isLeader).length);
  const delay = groups[0] && groups[0].groupStatus.meters.eventLoopDelay;
  out.histogram('decoraft_event_loop_delay_seconds', 'Lateness of a 250 ms timer.', delay);
  out.gauge('decoraft_live', 'Whether /livez succeeds.', checkLiveness(options).length === 0);
  const expiredCount = countExpiredMembers(options.server.options.clock ?? systemClock);
  /** Such a member owns no key of a ring, until the nodes acknowledge one of its heartbeats again. */
  out.gauge('decoraft_member_leases_lost', 'Members of this process whose lease has run out.', expiredCount);
  writeServerMetrics(out, options.server);
  writeProcessMetrics(out);
  return out.toString();
}
