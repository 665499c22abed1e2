/** `docs/reference/metrics.md` prints the help of each metric, followed by the docstring before its statement. */
import { getHeapStatistics } from 'node:v8';
import { withTimeout } from '../../toolkit/base/index.js';
import {
  countOpenDescriptors,
  getDescriptorLimit,
  getShortageCount,
  withReserve,
} from '../../toolkit/descriptors/index.js';
import { isCounter, listDashboards } from '../../toolkit/dashboard/server.js';
import type { RaftNode } from '../../toolkit/host/index.js';
import { heartbeatServiceName } from '../membership/server/index.js';
import { CONSISTENCIES, DEFAULT_GROUP, getNodeName, groupServiceName } from '../../toolkit/protocol/index.js';
import type { RpcServer } from '../../toolkit/rpc/server/index.js';
import { getStatistics } from '../../toolkit/storage/index.js';
import type { MetricsWriter } from './prometheus.js';
import { type ClusterHealth, findCache, type GroupStatus } from '../../toolkit/server/index.js';

/** A disk that hangs must not hide the other measures. */
const DISK_TIMEOUT_MS = 2_000;

const timedOut = (): Error => new Error('the disk did not respond');

/** Uses the names of Prometheus' client libraries, for which dashboards exist. */
export function writeProcessMetrics(out: MetricsWriter): void {
  const { system, user } = process.cpuUsage();
  const heap = getHeapStatistics();
  out.counter('process_cpu_seconds_total', 'Processor time used.', (system + user) / 1e6);
  out.gauge('process_resident_memory_bytes', 'Resident memory.', readResidentBytes());
  const maxDescriptors = getDescriptorLimit();
  if (maxDescriptors !== Infinity) {
    /** Only on Linux. */
    out.gauge('process_open_fds', 'Open file descriptors.', countOpenDescriptors());
    /** Only on Linux. */
    out.gauge('process_max_fds', 'Limit of open file descriptors.', maxDescriptors);
  }
  out.counter('decoraft_descriptor_shortages_total', 'Opens without a free descriptor.', getShortageCount());
  out.gauge('process_start_time_seconds', 'Start of the process.', performance.timeOrigin / 1_000);
  out.gauge('nodejs_heap_size_used_bytes', 'JavaScript heap in use.', heap.used_heap_size);
  out.gauge('nodejs_heap_size_limit_bytes', 'Heap size that ends the process.', heap.heap_size_limit);
}

/** Linux reports the memory in a file. */
const readResidentBytes = (): number => withReserve(() => process.memoryUsage.rss());

export function maskGroup({ mask }: MetricsWriter, group: string): string {
  return group === DEFAULT_GROUP ? group : mask(group);
}

/** The problems of the whole cluster, as this node sees them. A series exists only while its problem does. */
export function writeProblems(out: MetricsWriter, { problems }: ClusterHealth): void {
  const series = new Map<string, { readonly labels: Record<string, string>; count: number }>();
  for (const { code, group, level, node } of problems) {
    const labels = {
      code,
      level,
      ...(group && { group: maskGroup(out, group) }),
      ...(node && { node_id: node }),
    };
    const key = JSON.stringify(labels);
    series.set(key, { labels, count: (series.get(key)?.count ?? 0) + 1 });
  }
  for (const { count, labels } of series.values())
    out
      .with(labels)
      .gauge('decoraft_problems', 'Problems as in `decoraft status`; no series while healthy.', count);
}

function maskService(out: MetricsWriter, service: string): string {
  const prefix = [groupServiceName(''), heartbeatServiceName('')].find((each) => service.startsWith(each));
  return prefix ? prefix + maskGroup(out, service.slice(prefix.length)) : service;
}

/** @param method As in `greeter/greet`. */
function maskMethod(out: MetricsWriter, method: string): string {
  const service = method.slice(0, method.lastIndexOf('/'));
  return maskService(out, service) + method.slice(service.length);
}

export function writeServerMetrics(out: MetricsWriter, server: RpcServer): void {
  const cache = findCache(server);
  if (cache) {
    out.gauge('decoraft_cache_bytes', 'Estimated memory of the cached entities and rows.', cache.bytes);
    out.gauge('decoraft_cache_max_bytes', 'Size above which the cache evicts.', cache.maxBytes);
    out.counter('decoraft_cache_evictions_total', 'Entities and pages of rows evicted.', cache.evictionCount);
  }
  const { certificates, connections, displacedConnections, durations, errors, streams } = server.statistics();
  out.gauge('decoraft_connections', 'Open connections from clients and nodes.', connections);
  out.counter(
    'decoraft_connections_displaced_total',
    'Idle or unauthenticated connections closed to make room.',
    displacedConnections,
  );
  const { totalMs, waitingCount } = server.scheduler;
  /** The most is 1 per second. */
  out.counter(
    'decoraft_work_seconds_total',
    'Time spent on calls, except to apply entries.',
    totalMs / 1_000,
  );
  out.gauge('decoraft_work_waiting', 'Requests and streams that wait for their turn.', waitingCount);
  if (server.options.visitors) writeVisitorMetrics(out, server);
  for (const [method, duration] of durations)
    out
      .with({ rpc_system_name: 'decoraft', rpc_method: maskMethod(out, method) })
      .histogram('rpc_server_call_duration_seconds', 'Duration of unary calls.', duration);
  for (const [method, { open, receivedItems, sentItems, started }] of streams) {
    const own = out.with({ rpc_system_name: 'decoraft', rpc_method: maskMethod(out, method) });
    own.gauge('decoraft_streams_open', 'Open streams, and subscriptions to services.', open);
    own.counter(
      'decoraft_streams_total',
      'Streams and subscriptions to services that have started.',
      started,
    );
    for (const [direction, count] of Object.entries({ sent: sentItems, received: receivedItems })) {
      /** For a subscription, an item is a batch of the events that were notified together. */
      own.with({ direction }).counter('decoraft_stream_items_total', 'Items `sent` or `received`.', count);
    }
  }
  for (const { remainingMs, source } of certificates) {
    out
      .with({ source })
      .gauge(
        'decoraft_certificate_remaining_seconds',
        'Time until the certificate of a `secret` or `file` expires.',
        remainingMs / 1_000,
      );
  }
  for (const [code, count] of errors) {
    out.with({ code }).counter('decoraft_request_errors_total', 'Refused and failed requests.', count);
  }
}

function writeVisitorMetrics(out: MetricsWriter, { scheduler, visitors }: RpcServer): void {
  const rooms = new Map([...visitors.counts, ['keptBytes', visitors.memory]]);
  const refusalCounts = { address: visitors.addressRefusalCount, room: 0 };
  let evictionCount = 0;
  for (const room of rooms.values()) {
    refusalCounts.room += room.refusalCount;
    evictionCount += room.evictionCount;
  }
  /**
   * A value of 1 despite many visitors means that a proxy is not trusted. The metrics of visitors (anonymous users)
   * need the option `visitors`.
   */
  out.gauge(
    'decoraft_visitor_addresses',
    'Addresses of connected visitors.',
    rooms.get('connections')!.holderCount,
  );
  for (const [quota, { limit, total }] of rooms)
    out
      .with({ quota })
      .gauge(
        'decoraft_visitor_used_ratio',
        'Used fraction of the limit for all visitors; 1 is full.',
        total / limit,
      );
  for (const [limit, count] of Object.entries(refusalCounts))
    out
      .with({ limit })
      .counter(
        'decoraft_visitor_refusals_total',
        'Refusals at the limit of one `address`, or of all visitors: `room`.',
        count,
      );
  out.counter('decoraft_visitor_evictions_total', 'Addresses disconnected to make room.', evictionCount);
  const { totalMs } = scheduler.visitorTime;
  /** The most is 0.5 per second. */
  out.counter('decoraft_visitor_work_seconds_total', 'Time counted for visitors.', totalMs / 1_000);
}

/** Takes up to two election timeouts if a member does not respond, and 1 s for a slow dashboard. */
export async function writeGroupMetrics(out: MetricsWriter, group: GroupStatus): Promise<void> {
  const node = group.phase === 'running' ? group.node : undefined;
  await Promise.all([
    node && writeMembers(out, group, node),
    node && writeDashboards(out, group),
    ...group.parts.map(async (part) => part.measure?.(out)),
    writeDisk(out, group),
  ]);
  writeConsensus(out, group);
  writeSpace(out, group);
  writeQuotas(out, group);
  writeClocks(out, group);
  writeHistory(out, group);
  writeFaults(out, group);
  writeMethods(out, group);
  writeMachines(out, group);
  writeClients(out, group);
}

function writeConsensus(out: MetricsWriter, { meters, node, replica }: GroupStatus): void {
  out.gauge('decoraft_has_leader', 'Whether a leader is known.', Boolean(node?.state.leader));
  out.gauge('decoraft_is_leader', 'Whether this node leads.', node?.isLeader ?? false);
  out.gauge(
    'decoraft_sick',
    'Whether this node avoids leadership because its disk is full or slow.',
    node?.health.isSick ?? false,
  );
  out.gauge(
    'decoraft_lagging',
    'Whether this node lags, and passes reads to the leader.',
    node?.health.isLagging ?? false,
  );
  out.counter('decoraft_leader_changes_total', 'New leaders after the first.', meters.leaderChanges);
  out.gauge('decoraft_term', 'Current Raft term, which each election raises.', node?.state.term);
  out.gauge('decoraft_commit_index', 'Last entry known to be committed.', node?.status().commit);
  out.gauge('decoraft_applied_index', 'Last applied entry.', replica.appliedIndex);
  out.gauge(
    'decoraft_commands_waiting',
    'Commands of batches that wait to enter the log.',
    meters.waitingCommands,
  );
  out.counter('decoraft_commands_refused_total', 'Commands refused while waiting.', meters.refusedCommands);
  out.gauge('decoraft_proposals_pending', 'Entries in flight, on the leader.', meters.pendingProposals);
  out.counter('decoraft_proposals_failed_total', 'Refused or abandoned entries.', meters.failedProposals);
  out.histogram(
    'decoraft_commit_duration_seconds',
    'From proposing an entry to applying it, on the leader.',
    meters.commitDuration,
  );
  out.gauge('decoraft_diverged', 'Whether replicas have differed since the start.', meters.hasDiverged);
  const dispute = node?.verification.dispute;
  const divergence = dispute ? { ...dispute, isResolved: false } : node?.verification.divergence;
  if (divergence)
    out
      .with({ cause: out.mask(divergence.description) })
      .gauge(
        'decoraft_divergence',
        'Whether this replica has diverged, or sees a dispute.',
        !divergence.isResolved,
      );
}

function writeClocks(out: MetricsWriter, { node }: GroupStatus): void {
  const offsets = node?.logClock.compare();
  if (!offsets) return;
  const { logMs, wallMs } = offsets;
  /** Only on the leader, like `decoraft_clock_offset_seconds`. */
  out.gauge('decoraft_log_time_offset_seconds', 'Log time minus the clocks of the majority.', logMs / 1_000);
  for (const [id, offsetMs] of wallMs)
    out
      .with({ peer: getNodeName(id) })
      .gauge(
        'decoraft_clock_offset_seconds',
        'The clock of a node minus those of the majority.',
        offsetMs / 1_000,
      );
}

function writeHistory(out: MetricsWriter, { expiry, log }: GroupStatus): void {
  if (!log?.history) return;
  out.gauge('decoraft_history_age_seconds', 'Maximum age of deleted data on disk.', expiry.ageMs / 1_000);
  out.gauge('decoraft_history_max_age_seconds', 'The setting maxHistoryMs.', expiry.maxAgeMs / 1_000);
}

function writeSpace(out: MetricsWriter, { spaceUsages, volume }: GroupStatus): void {
  const neededBytes = volume.space && volume.neededBytes;
  out.gauge('decoraft_disk_needed_bytes', 'Free space below which commands cannot add data.', neededBytes);
  for (const { isFull, quotaBytes, resource, usedBytes } of spaceUsages) {
    const own = out.with({ resource });
    /** `resource` is `heap` or `snapshot`. */
    own.gauge('decoraft_space_used_bytes', 'Last measured size of the heap or snapshot.', usedBytes);
    own.gauge('decoraft_space_quota_bytes', 'Size above which commands cannot add data.', quotaBytes);
    own.gauge('decoraft_space_full', 'Whether this node has exceeded the quota.', isFull);
  }
}

function writeQuotas(out: MetricsWriter, { quotaWarnings }: GroupStatus): void {
  const reached = quotaWarnings.filter(({ isReached }) => isReached);
  out.gauge(
    'decoraft_users_near_quota',
    'Users above 80% of a limit or at it, up to 100.',
    quotaWarnings.length,
  );
  out.gauge('decoraft_users_at_quota', 'Users that a limit has refused, up to 100.', reached.length);
}

function writeFaults(out: MetricsWriter, { awaitedCall, node, ports }: GroupStatus): void {
  const index = awaitedCall?.position.index ?? 0;
  out.gauge('decoraft_undecided_index', 'Entry whose call waits for a decision, or 0.', index);
  if (!node) return;
  const { counts, latest } = node.containment.faults;
  for (const [method, count] of counts)
    out
      .with({ method })
      .counter('decoraft_faults_total', 'Calls that ran out of time, memory or stack.', count);
  // The counter of a method starts at 1, so Prometheus sees no increase for a first fault. This gauge shows it.
  const lastFaults = new Map(latest.toReversed().map(({ method, timeMs }) => [method, timeMs]));
  for (const [method, timeMs] of lastFaults) {
    const ageSeconds = Math.max(0, ports.clock.now() - timeMs) / 1_000;
    out.with({ method }).gauge('decoraft_fault_age_seconds', 'Time since the last fault.', ageSeconds);
  }
}

/** Calls every other member: Raft itself has no messages between followers. */
async function writeMembers(out: MetricsWriter, { ports }: GroupStatus, node: RaftNode): Promise<void> {
  const alive = new Set<string>([node.id]);
  const others = node.members.all.filter(({ id }) => id !== node.id);
  await Promise.all(
    others.map(async ({ id }) => {
      const startedMs = ports.clock.monotonicMs();
      const isUp = (await node.locator.probe(id)) !== undefined;
      const seconds = (ports.clock.monotonicMs() - startedMs) / 1_000;
      const peer = out.with({ peer: getNodeName(id) });
      peer.gauge('decoraft_peer_up', 'Whether a node responds to this node.', isUp);
      if (!isUp) return;
      alive.add(id);
      peer.gauge('decoraft_peer_round_trip_seconds', 'Duration of a call to a node.', seconds);
    }),
  );
  const { commit, configuration, progress } = node.status();
  const { voters } = configuration;
  out.gauge('decoraft_voters', 'Nodes with a vote.', voters.length);
  out.gauge('decoraft_voters_up', 'Voters that respond.', voters.filter((id) => alive.has(id)).length);
  for (const { id, match } of progress) {
    if (id === node.id) continue;
    const lag = Math.max(0, commit - match);
    out
      .with({ peer: getNodeName(id) })
      .gauge('decoraft_peer_lag_entries', 'Committed entries that a peer lacks, on the leader.', lag);
  }
}

async function writeDisk(out: MetricsWriter, { log, meters, node, ports }: GroupStatus): Promise<void> {
  /** It is 0 while the snapshot waits for its turn. */
  out.gauge('decoraft_snapshot_in_progress', 'Whether this node takes a snapshot.', node?.snapshots.isTaking);
  const backupSeconds = meters.lastBackupMs && meters.lastBackupMs / 1_000;
  out.gauge('decoraft_backup_timestamp_seconds', 'End of the last backup sent.', backupSeconds);
  if (!log?.measureUsage) return;
  const usage = await withTimeout(ports.clock, DISK_TIMEOUT_MS, log.measureUsage(), timedOut).catch(
    (err: unknown) => ports.logger.log('warn', 'could not measure the data directory', { err }),
  );
  const flushes = getStatistics(log)?.flushDuration;
  out.histogram('decoraft_fdatasync_duration_seconds', 'Durable writes of the log.', flushes);
  out.gauge('decoraft_disk_free_bytes', 'Available space of the file system.', usage?.freeBytes);
  out.gauge('decoraft_disk_size_bytes', 'Size of the file system.', usage?.totalBytes);
  out.gauge('decoraft_log_size_bytes', 'Size of all log files.', usage?.logBytes);
  out.gauge('decoraft_snapshot_size_bytes', 'Size of the newest snapshot.', usage?.snapshotBytes);
}

function writeMethods(out: MetricsWriter, { meters, replica }: GroupStatus): void {
  const watched = new Map(replica.live.listMethods().map(({ where, ...counts }) => [where, counts]));
  for (const { count, duration, failures, kind, machine, method } of meters.listMethods()) {
    const own = out.with({ machine, method, kind });
    /**
     * `kind` is `cmd` for a command, timer or message, `qry` for one call of a query or index, `live` for a run that
     * serves its viewers, or `rule` for an access rule. For a rule, `method` is `access` or the name of an index. A
     * series appears with the first run.
     */
    own.counter('decoraft_method_runs_total', 'Runs of a method or access rule.', count);
    /** The refusal of an access rule is not an error. */
    own.counter('decoraft_method_errors_total', 'Runs that threw.', failures);
    /** A run includes its calls with `ref` and their access rules, which are not counted separately. */
    own.histogram('decoraft_method_duration_seconds', 'Duration of a run.', duration);
    /** It covers the time since the start of the node. */
    own.gauge('decoraft_method_max_duration_seconds', 'Longest timed run.', duration.maxMs / 1_000);
    if (kind !== 'live') continue;
    const { results = 0, viewers = 0 } = watched.get(`${machine}.${method}`) ?? {};
    own.gauge('decoraft_method_viewers', 'Open live queries.', viewers);
    own.gauge('decoraft_method_results', 'Distinct results that serve the viewers.', results);
  }
  for (const { count, machine, method } of meters.bugs.values()) {
    out
      .with({ machine, method })
      .counter('decoraft_bugs_total', 'Errors such as TypeError in your code.', count);
  }
}

function writeMachines(out: MetricsWriter, { node, pendingUpgrades, replica }: GroupStatus): void {
  const { machines, timers } = replica;
  for (const { machine, name, version } of machines.activations.all) {
    const own = out.with({ machine: name });
    own.gauge(
      'decoraft_machine_release',
      'Release that the group runs.',
      machines.activations.of(machine)!.release,
    );
    own.gauge('decoraft_machine_version', 'Version of the state, which each migration raises.', version);
  }
  for (const [machine, release] of new Map(pendingUpgrades.map((next) => [next.machine, next.release]))) {
    out.with({ machine }).gauge('decoraft_machine_release_waiting', 'Next release, on the leader.', release);
  }
  for (const store of replica.entities.stores.values()) {
    const { machine, status } = store;
    const own = out.with({ machine: machine.name });
    own.gauge('decoraft_entities', 'Existing entities.', status.count);
    own.gauge('decoraft_entities_awake', 'Entities in the heap.', status.awake);
    own.gauge('decoraft_entities_outdated', 'Entities that still have an older version.', status.outdated);
    own.gauge(
      'decoraft_entities_failed',
      'Entities that cannot be loaded or migrated, up to 1000.',
      store.listFailed(1_000).length,
    );
  }
  const releases = replica.upgrades.listReleases();
  const staged = releases.flatMap((each) => each.staged ?? []);
  out.gauge('decoraft_upgrades_staged', 'Applications whose next release waits for indexes.', staged.length);
  for (const { name, pending, problems } of staged.flatMap(({ indexes }) => indexes)) {
    const own = out.with({ index: name });
    own.gauge('decoraft_index_pending', 'Entities that the build of an index has not reached.', pending);
    own.gauge(
      'decoraft_index_failed',
      'Duplicates and errors that block the build of an index, up to 20.',
      problems.length,
    );
  }
  for (const { machine, summary } of replica.tables.listUsed()) {
    const own = out.with({ machine: machine.name });
    own.gauge(
      'decoraft_tables_upgrading',
      '1 while rows of tables are migrated or indexed.',
      Number(replica.sweeps.hasRows(machine.id)),
    );
    own.gauge(
      'decoraft_tables_failed',
      'Tables with a row that cannot be migrated or indexed.',
      summary.failedTables,
    );
  }
  const rolledBack = machines.activations.all.filter(
    ({ machine }) => machines.activations.of(machine)!.rolledBackFrom,
  );
  out.gauge('decoraft_machines_rolled_back', 'Machines that an operator has rolled back.', rolledBack.length);
  const stuck = releases.filter(({ failure }) => failure);
  out.gauge('decoraft_upgrades_failed', 'Applications whose switch to this build has failed.', stuck.length);
  out.gauge('decoraft_upgrades_held', 'Whether upgrades are held.', machines.activations.isHeld);
  const dueMs = Math.min(
    timers.nextDueMs,
    ...Array.from(replica.entities.stores, ([id, store]) =>
      replica.features.pausedMachines.has(id) ? Infinity : store.nextDueMs,
    ),
  );
  const overdueMs = Math.max(0, (node?.logClock.now() ?? 0) - dueMs);
  out.gauge('decoraft_timers', 'Scheduled timers.', timers.count + replica.entities.timerCount);
  const { failed, pending, waiting } = replica.messages.status;
  out.gauge('decoraft_messages_pending', 'Messages and due timers that have not run.', pending);
  out.gauge('decoraft_messages_waiting', 'Pending messages that a transient condition delays.', waiting);
  out.gauge('decoraft_dead_letters', 'Messages and timers whose command has thrown.', failed);
  for (const [command, count] of replica.messages.state.dropped)
    out
      .with({ command })
      .counter('decoraft_messages_dropped_total', 'Messages dropped by `dropIfMissing`.', count);
  out.gauge('decoraft_timer_delay_seconds', 'Time for which the next timer is overdue.', overdueMs / 1_000);
}

async function writeDashboards(out: MetricsWriter, group: GroupStatus): Promise<void> {
  const surveys = await Promise.all(
    listDashboards(group).map(async (dashboard) => [dashboard.name, await dashboard.survey()] as const),
  );
  for (const [name, { isComplete, omittedCount, problemCounts, samples }] of surveys) {
    const machine = out.with({ machine: name });
    /** It is 0 after an error. */
    machine.gauge('decoraft_dashboard_up', 'Whether the dashboard has checked all subjects.', isComplete);
    machine.gauge(
      'decoraft_dashboard_omitted_subjects',
      'Queues, schedules or other subjects without a series.',
      omittedCount,
    );
    for (const [tone, count] of Object.entries(problemCounts))
      machine
        .with({ tone })
        .gauge('decoraft_dashboard_problems', "Problems on the console's overview: `bad` or `warn`.", count);
    for (const { labels, metric, value } of samples) {
      const masked = Object.fromEntries(
        Object.entries(labels).map(([label, text]) => [label, out.mask(text)]),
      );
      machine.with(masked)[isCounter(metric) ? 'counter' : 'gauge'](metric.name, metric.help, value);
    }
  }
}

function writeClients(out: MetricsWriter, { node, readCounts, replica }: GroupStatus): void {
  for (const consistency of CONSISTENCIES) {
    out.with({ consistency }).counter('decoraft_queries_total', 'Served queries.', readCounts[consistency]);
  }
  const subscriptions = [...replica.subscriptions.all()];
  const backlog = subscriptions.reduce((max, { pendingCount }) => Math.max(max, pendingCount), 0);
  const { sessions } = replica;
  const leases = [...sessions.leases()].filter(({ id }) => sessions.get(id));
  out.gauge('decoraft_sessions', 'Open leases. Each part repeats those of its root.', leases.length);
  out.gauge('decoraft_brief_sessions', 'Open sessions that only filter repeats.', sessions.briefCount);
  out.gauge(
    'decoraft_live_streams',
    'Clients with live queries on this node.',
    node?.meters.liveStreams ?? 0,
  );
  out.gauge('decoraft_subscriptions', 'Open subscriptions.', subscriptions.length);
  out.gauge('decoraft_subscription_backlog_events', 'Events that the slowest subscriber lacks.', backlog);
}
