import { createHash, timingSafeEqual } from 'node:crypto';
import { type DecoraftError, describeWait, sleep } from '../../toolkit/base/index.js';
import { DEFAULT_GROUP, describeUndecided } from '../../toolkit/protocol/index.js';
import type { HttpRequest, HttpResponse, RpcServer } from '../../toolkit/rpc/server/index.js';
import type { Health } from '../../toolkit/service/standard/index.js';
import { getStatistics } from '../../toolkit/storage/index.js';
import { type GroupStatus, isClosed, type RaftService } from '../../toolkit/server/index.js';
import { LagCheck, MAX_DELAY_MS, READY_TIMEOUT_MS } from './lag.js';
import { maskGroup, writeGroupMetrics, writeProcessMetrics, writeServerMetrics } from './metrics.js';
import { MetricsWriter, PROMETHEUS_CONTENT_TYPE } from './prometheus.js';

/** The pauses between the checks of a node with placed groups. Together they outlast a transfer. */
const READY_PAUSES_MS = [50, 100, 200];
/** A write that takes this long hangs. A restart does not help a disk that is only slow. */
const MAX_FLUSH_MS = 60_000;
const NEEDS_TOKEN =
  'for details, set DECORAFT_MONITOR_TOKEN and send the header Authorization: Bearer <DECORAFT_MONITOR_TOKEN>\n';
/** IP addresses, and names outside the public DNS. */
const PRIVATE_HOST = /^(?:[\d.]+|\[.*\]|[^.]*)$|\.(?:internal|local|localhost|svc)$/;

const hash = (text: string): Buffer => createHash('sha256').update(text).digest();

const toLines = (lines: readonly string[]): string => `${lines.join('\n')}\n`;

export interface MonitorOptions {
  readonly server: RpcServer;
  /** Returns the current Raft groups of the server. */
  readonly groups: () => Iterable<RaftService>;
  /** The node is only ready while the status of the whole server is `serving`. */
  readonly health?: Health | undefined;
  /** Returns further reasons to be unready. Called after the groups have been checked for lag. */
  readonly findProblems?: () => readonly string[];
  /** See `NodeDescription.monitorToken`. Default: `DECORAFT_MONITOR_TOKEN`. */
  readonly token?: string | undefined;
}

/** The probes and metrics of a node, for programs that also serve them in another way. */
export interface Monitor {
  /** Returns the reasons to restart the process; none if it is well. Never depends on other nodes. */
  checkLiveness(): readonly string[];
  /** Returns the reasons to send no clients to this node, within 750 ms; none if it is ready. */
  checkReadiness(): Promise<readonly string[]>;
  /** Returns all measures in Prometheus' text format. */
  collectMetrics(): Promise<string>;
}

/** Serves `/livez`, `/readyz` and `/metrics` on the port of a server. `startNode` does this by itself. */
export function addMonitor(given: MonitorOptions): Monitor {
  const { server, token = server.options.variables['DECORAFT_MONITOR_TOKEN']?.trim() || undefined } = given;
  const options = { ...given, token };
  const lag = new LagCheck();
  const monitor: Monitor = {
    checkLiveness: () => checkLiveness(options),
    checkReadiness: shareWhilePending(() => checkReadiness(options, lag)),
    collectMetrics: shareWhilePending(() => collectMetrics(options, (name) => name)),
  };
  // Without authentication, any caller can list the names anyway.
  const hidesNames = server.authenticates && options.token === undefined;
  const collectMasked = shareWhilePending(() => collectMetrics(options, (name) => server.toPseudonym(name)));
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

/** A web page can make its own public name resolve to this node (DNS rebinding), but cannot change `Host`. */
export function isOwnHost({ headers, isEncrypted }: HttpRequest, groups: Iterable<RaftService>): boolean {
  const host = removePort(String(headers['host'] ?? ''));
  if (isEncrypted || PRIVATE_HOST.test(host)) return true;
  return [...groups].some(({ members }) => members.some(({ address }) => removePort(address) === host));
}

function removePort(address: string): string {
  return address.replace(/\.?(?::\d+)?$/, '').toLowerCase();
}

/** Omits the message, which may contain parts of the state. */
function describeStop({ code }: DecoraftError): string {
  return `stopped with ${code}; see the log of this node`;
}

function describePendingWrite(pendingMs: number): string {
  return `a write to the disk is pending for ${Math.round(pendingMs / 1_000)} s`;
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
    // Other groups fail on their own, and the node continues.
    if (failure && raft.group === DEFAULT_GROUP) return `group ${raft.group}: ${describeStop(failure)}`;
    // The log may also hang between two flushes, while it starts a segment. A restart frees no space.
    const stalledMs = isDiskFull ? 0 : (servingNode?.health.stalledMs ?? 0);
    const flushingMs = Math.max(stalledMs, (log && getStatistics(log)?.flushingMs) ?? 0);
    return flushingMs < MAX_FLUSH_MS ? [] : `group ${raft.group}: ${describePendingWrite(flushingMs)}`;
  });
}

/** Placed groups change their leaders by themselves, which must not take a node out of service. */
async function checkReadiness(options: MonitorOptions, lag: LagCheck): Promise<readonly string[]> {
  const clock = [...options.groups()].find((raft) => raft.groupStatus.isPlaced)?.groupStatus.ports.clock;
  if (!clock) return checkOnce(options, lag, READY_TIMEOUT_MS);
  const deadlineMs = clock.monotonicMs() + READY_TIMEOUT_MS;
  const getRemainingMs = (): number => Math.max(0, deadlineMs - clock.monotonicMs());
  let problems = await checkOnce(options, lag, READY_TIMEOUT_MS);
  for (const pauseMs of READY_PAUSES_MS) {
    if (problems.length === 0 || getRemainingMs() < 2 * pauseMs) break;
    await sleep(clock, pauseMs);
    problems = await checkOnce(options, lag, getRemainingMs());
  }
  return problems;
}

async function checkOnce(
  { findProblems, groups, health }: MonitorOptions,
  lag: LagCheck,
  timeoutMs: number,
): Promise<readonly string[]> {
  const checks = [...groups()].map(async (raft) => {
    const group = raft.groupStatus;
    const problem =
      findLocalProblem(group) ?? (await lag.findLag(group, timeoutMs)) ?? findMissingVote(group);
    return problem === undefined ? [] : `group ${raft.group}: ${problem}`;
  });
  const problems = [...(await Promise.all(checks)).flat(), ...(findProblems?.() ?? [])];
  if (problems.length > 0 || health?.check() !== 'not-serving') return problems;
  return ['the node is shutting down, or its health was set to not-serving'];
}

function findLocalProblem(group: GroupStatus): string | undefined {
  const reason = group.failure ?? group.outOfService;
  if (reason) return describeStop(reason);
  if (isClosed(group.phase)) return 'shutting down';
  const health = group.node?.health;
  const isStalled = group.isDiskFull || (health?.isSick && health.isLagging);
  if (!group.node?.state.leader || isStalled || group.node.verification.hasDiverged)
    return group.ports.waits.list().map(describeWait).join('; ') || 'starting';
  // If the disks of a majority hang, no node is sicker than the others, and reads still succeed.
  const { stalledMs } = group.node.health;
  return stalledMs < MAX_DELAY_MS ? undefined : describePendingWrite(stalledMs);
}

/** A rolling restart stops the next voter when this node is ready. Permanent learners are not affected. */
function findMissingVote({ isPlaced, isVoter, node }: GroupStatus): string | undefined {
  const member = node?.members.get(node.id);
  // A placed group has no permanent learners.
  const isComplete = isPlaced ? isVoter : member && !member.promote;
  return isComplete ? undefined : 'joining; the leader has not made this node a voter yet';
}

async function collectMetrics(options: MonitorOptions, mask: MetricsWriter['mask']): Promise<string> {
  const out = new MetricsWriter(mask);
  const groups = [...options.groups()];
  await Promise.all(
    groups.map((raft) =>
      writeGroupMetrics(out.with({ group: maskGroup(out, raft.group) }), raft.groupStatus),
    ),
  );
  out.gauge('decoraft_groups', 'Groups on this node.', groups.length);
  out.gauge('decoraft_groups_led', 'Groups that it leads.', groups.filter((raft) => raft.isLeader).length);
  const delay = groups[0] && groups[0].groupStatus.meters.eventLoopDelay;
  out.histogram('decoraft_event_loop_delay_seconds', 'Lateness of a periodic timer.', delay);
  out.gauge('decoraft_live', 'Whether /livez succeeds.', checkLiveness(options).length === 0);
  writeServerMetrics(out, options.server);
  writeProcessMetrics(out);
  return out.toString();
}
