import { compareText, DecoraftError, describeWait, withTimeout } from '../base/index.js';
import { DASHBOARD_SERVICE, findDashboard } from '../dashboard/index.js';
import type { GroupMeters, HostPorts, PendingUpgrade, RaftNode } from '../host/index.js';
import {
  DIFFERING_STATES,
  describeStaged,
  FAILING_SNAPSHOTS,
  isBlocked,
  type BackupState,
  type Call,
  type EditableValue,
  getNodeName,
  type GroupFaults,
  type GroupMember,
  type MessageList,
  type MessageSelection,
  type RollbackRequest,
  type RollbackStep,
  type UndecidedCall,
} from '../protocol/index.js';
import { decodeValue, encodeValue } from '../rpc/index.js';
import type { RpcServer } from '../rpc/server/index.js';
import { rpc, RpcService } from '../service/index.js';
import { getApplication, groupByApplication, type Replica } from '../state-machine/index.js';
import { type CommandHistory, describeCall } from './history.js';
import {
  type CommandRecord,
  CONSOLE_SERVICE,
  type GroupRecord,
  MAX_ROWS,
  type MethodRecord,
  type MethodSample,
  type NodeRecord,
  RELAYED_READS,
  type TimerList,
  type VersionList,
} from './records.js';

/** Shorter waits are part of normal work. */
const MIN_SHOWN_WAIT_MS = 1_000;
const PROBE_TIMEOUT_MS = 2_000;
/** The threshold of the shipped alert. */
const HIGH_BACKUP_AGE_MS = 60_000;
/** The thresholds of the shipped alert for named subscriptions. */
const HIGH_LAG = { ageMs: 300_000, usedFraction: 0.5 } as const;

/** One group on this node. Implemented by `GroupStatus`. */
export interface ConsoleGroup {
  readonly group: string;
  readonly node: RaftNode | undefined;
  readonly replica: Replica;
  readonly members: readonly GroupMember[];
  readonly meters: GroupMeters;
  readonly history: CommandHistory;
  readonly ports: HostPorts;
  readonly pendingUpgrades: readonly PendingUpgrade[];
  readonly awaitedCall: UndecidedCall | undefined;
  readonly faultyMethods: readonly string[];
  readonly quotaWarnings: readonly { readonly message: string }[];
  readonly backup: { readonly url: string; readState(): Promise<BackupState> } | undefined;
  readonly failure: DecoraftError | undefined;
  readonly outOfService: DecoraftError | undefined;
}

/** Calls the members of a group. Implemented by `ClusterAdmin`. */
export interface GroupAdmin {
  promote(id: string): Promise<void>;
  remove(id: string): Promise<void>;
  transferLeadership(to: string): Promise<void>;
  rollBack(request: RollbackRequest): Promise<readonly RollbackStep[]>;
  setUpgradesHeld(isHeld: boolean): Promise<void>;
  endSessions(principal: string): Promise<number>;
  resolveMessages(action: 'retry' | 'discard', selection: MessageSelection): Promise<number>;
  pause(machine: string): Promise<unknown>;
  resume(machine: string): Promise<unknown>;
  listFaults(): Promise<GroupFaults>;
  close(): void;
}

export interface ConsoleServiceOptions {
  /** ID of this node. */
  readonly id: string;
  readonly server: RpcServer;
  readonly placesGroups?: boolean;
  readonly groups: () => readonly ConsoleGroup[];
  /** Also for a group on other nodes. */
  readonly createAdmin: (group: string) => GroupAdmin;
  /** Calls a service of another node, with the permissions of this one. */
  readonly callNode: (
    id: string,
    service: string,
    method: string,
    args: readonly unknown[],
  ) => Promise<unknown>;
}

/** The figures of one node, which need no leader, and the changes that the console offers. */
export class ConsoleService extends RpcService {
  static override readonly roles = ['decoraft:admin'];

  readonly #options: ConsoleServiceOptions;

  constructor(options: ConsoleServiceOptions) {
    super();
    this.#options = options;
  }

  /** An open console must not slow down the promises of the whole process. */
  override get ignoresContext(): boolean {
    return true;
  }

  /** Calls all members of all groups. Takes up to 2 s if a member does not respond. */
  @rpc async overview(): Promise<NodeRecord> {
    const { groups, id, placesGroups = false } = this.#options;
    return { id, placesGroups, groups: await Promise.all(groups().map(describeGroup)) };
  }

  /** Reads from the console or the dashboards of another node: the page can only connect to its own. */
  @rpc async readFrom(id: string, method: string, encodedArgs: Uint8Array): Promise<Uint8Array> {
    const isDashboard = RELAYED_READS.dashboards.includes(method);
    if (!isDashboard && !RELAYED_READS.console.includes(method))
      throw new DecoraftError('InvalidArgument', `${method} is not a read; call it on node ${id} itself`);
    const service = isDashboard ? DASHBOARD_SERVICE : CONSOLE_SERVICE;
    return encodeValue(
      await this.#options.callNode(id, service, method, decodeValue(encodedArgs) as unknown[]),
    );
  }

  /** Returns the counters of the group's machines and of the node's services, without the built-in ones. */
  @rpc sample(group: string): MethodSample {
    const { meters, ports, replica } = this.#getGroup(group);
    const methods: MethodRecord[] = [];
    const machines = new Set(Array.from(replica.machines.registered(), ({ name }) => name));
    const watched = new Map(replica.live.listMethods().map(({ where, ...counts }) => [where, counts]));
    for (const { count, duration, failures, kind, machine, method } of meters.listMethods()) {
      if (!machines.has(machine)) continue;
      const name = `${machine}.${method}`;
      const { buckets, maxMs, sumMs: totalMs } = duration;
      const live = kind === 'live' ? watched.get(name) : undefined;
      methods.push({ name, kind, count, failures, totalMs, maxMs, live, buckets });
    }
    for (const [path, duration] of this.#options.server.statistics().durations) {
      if (path.startsWith('decoraft.')) continue;
      const name = path.replace('/', '.');
      const { buckets, count, maxMs, sumMs: totalMs } = duration;
      methods.push({ name, kind: 'rpc', count, failures: undefined, totalMs, maxMs, buckets });
    }
    return { atMs: ports.clock.monotonicMs(), methods };
  }

  /**
   * Returns the latest commands that contain a text, ignoring case, the newest first.
   *
   * @param showsHousekeeping Includes the commands that the dashboards of their machines hide.
   */
  @rpc commands(
    group: string,
    text: string,
    onlyFailed: boolean,
    showsHousekeeping?: boolean,
  ): readonly CommandRecord[] {
    const { history, replica } = this.#getGroup(group);
    const found: CommandRecord[] = [];
    const wanted = text.toLowerCase();
    for (const command of history.newestFirst(
      showsHousekeeping ? undefined : createHousekeepingFilter(replica),
    )) {
      const { args, hasFailed, isMessage, name, principal = '', result, session } = command;
      const cause = isMessage ? 'message' : 'timer';
      const line = `${principal} ${session ? `session ${session}` : cause} ${name}(${args}) ${result}`;
      if ((hasFailed || !onlyFailed) && line.toLowerCase().includes(wanted)) found.push(command);
      if (found.length === MAX_ROWS) break;
    }
    return found;
  }

  /** Returns the timers that fire next. */
  @rpc timers(group: string): TimerList {
    const { node, replica } = this.#getGroup(group);
    const { entities, timers } = replica;
    const all = [
      ...timers.listNext(MAX_ROWS).map((timer) => ({ ...timer, key: '' })),
      ...[...entities.stores.values()].flatMap((store) => store.listTimers(MAX_ROWS)),
    ].toSorted((left, right) => left.dueMs - right.dueMs);
    const next = all.slice(0, MAX_ROWS).map((timer) => ({
      ...describeCall(replica.machines.findTable(timer.machine), timer),
      key: `${timer.machine}.${timer.id}.${timer.key}`,
      principal: timer.principal?.id,
      timeMs: timer.dueMs,
    }));
    const { names: paused, pausable } = replica.pauses;
    const machines = pausable.map((name) => ({ name, isPaused: paused.includes(name) }));
    const nowMs = node?.logClock.now() ?? replica.time;
    return { count: timers.count + entities.timerCount, nowMs, next, machines };
  }

  /** Pauses or resumes the timers, messages and runs of a machine. */
  @rpc setPaused(group: string, machine: string, isPaused: boolean): Promise<void> {
    return this.#change(group, (admin) => (isPaused ? admin.pause(machine) : admin.resume(machine)));
  }

  /** Reads the value at a path of the data browser for an edit; `undefined` if the path ends before a field. */
  @rpc readValue(group: string, path: readonly string[]): EditableValue | undefined {
    return this.#getGroup(group).replica.operator.readValue(path);
  }

  /** Lists the messages and timers that have failed or wait. */
  @rpc messages(group: string, selection: MessageSelection): MessageList {
    return this.#getGroup(group).replica.messages.list(selection);
  }

  /** Retries or discards messages. */
  @rpc resolveMessages(
    group: string,
    action: 'retry' | 'discard',
    selection: MessageSelection,
  ): Promise<void> {
    return this.#change(group, (admin) => admin.resolveMessages(action, selection));
  }

  /** Lists the calls that have run out of time, memory or stack on any member. */
  @rpc faults(group: string): Promise<GroupFaults> {
    const admin = this.#options.createAdmin(group);
    return admin.listFaults().finally(() => admin.close());
  }

  /** Compares the releases that the group runs with those of this node's build. */
  @rpc versions(group: string): VersionList {
    const { pendingUpgrades, replica } = this.#getGroup(group);
    const { activations } = replica.machines;
    const running = replica.upgrades.listReleases();
    const machines = Array.from(replica.machines.registered(), (own) => ({
      name: own.name,
      application: getApplication(own),
    }));
    const applications = Array.from(groupByApplication(machines), ([name, own]) => {
      const pending = pendingUpgrades.find(({ application }) => application === name);
      const active = running.find(({ application }) => application === name);
      const { failure, release, rolledBackFrom, staged } = active ?? {};
      return {
        name,
        machines: own.map((machine) => machine.name).toSorted(),
        running: release,
        waiting: pending?.release ?? staged?.release ?? failure?.release,
        staged: active?.staged && { isBlocked: isBlocked(active), lines: describeStaged(active) },
        blockedBy: pending?.members.map(getNodeName) ?? [],
        failure: failure && `${failure.machine}: ${failure.reason}`,
        rolledBackFrom,
      };
    });
    return {
      isHeld: activations.isHeld,
      applications: applications.toSorted((left, right) => compareText(left.name, right.name)),
    };
  }

  /** Switches an application back to an earlier release, or shows what that would do. */
  @rpc rollBack(group: string, request: RollbackRequest): Promise<readonly RollbackStep[]> {
    const admin = this.#options.createAdmin(group);
    return admin.rollBack(request).finally(() => admin.close());
  }

  /** Lets a learner vote when it has caught up. */
  @rpc promote(group: string, id: string): Promise<void> {
    return this.#change(group, (admin) => admin.promote(id));
  }

  /** Removes a member, unless no majority of the remaining voters responds. */
  @rpc remove(group: string, id: string): Promise<void> {
    return this.#change(group, (admin) => admin.remove(id));
  }

  /** Makes a voter the leader. */
  @rpc transfer(group: string, id: string): Promise<void> {
    return this.#change(group, (admin) => admin.transferLeadership(id));
  }

  /** Holds or releases the upgrades of all machines. */
  @rpc holdUpgrades(group: string, isHeld: boolean): Promise<void> {
    return this.#change(group, (admin) => admin.setUpgradesHeld(isHeld));
  }

  /** Ends all sessions of a principal, with their subscriptions and locks. */
  @rpc endSessions(group: string, principal: string): Promise<void> {
    return this.#change(group, (admin) => admin.endSessions(principal));
  }

  async #change(group: string, change: (admin: GroupAdmin) => Promise<unknown>): Promise<void> {
    const admin = this.#options.createAdmin(group);
    await change(admin).finally(() => admin.close());
  }

  #getGroup(name: string): ConsoleGroup {
    const found = this.#options.groups().find(({ group }) => group === name);
    if (found) return found;
    throw new DecoraftError(
      'NotFound',
      `node ${this.#options.id} hosts no group ${name}; choose another one`,
    );
  }
}

function createHousekeepingFilter({ machines }: Replica) {
  const byId = new Map(Array.from(machines.registered(), (machine) => [machine.id, machine]));
  return (call: Call, readResult: () => unknown): boolean => {
    const machine = byId.get(call.machine);
    const method = machine?.operations.get(call.operation)?.name;
    if (!machine || method === undefined) return false;
    const rules: Readonly<Record<string, true | ((result: unknown) => boolean) | undefined>> =
      findDashboard(machine.instance)?.housekeeping ?? {};
    const rule = rules[method];
    try {
      return rule === true || rule?.(readResult()) === true;
    } catch {
      // The result was too large to keep, or is that of an older version.
      return false;
    }
  };
}

async function describeGroup(group: ConsoleGroup): Promise<GroupRecord> {
  const { node } = group;
  const ownCommit = node?.status().commit ?? 0;
  const [backup, ...members] = await Promise.all([
    group.backup?.readState(),
    ...group.members.map(async (member) => ({ ...member, appliedIndex: await probe(group, member) })),
  ]);
  // If this node lags, so does its commit index.
  const commitIndex = Math.max(ownCommit, ...members.map(({ appliedIndex = 0 }) => appliedIndex));
  const { leader = '', term = 0 } = node?.state ?? {};
  return {
    name: group.group,
    leader: getNodeName(leader) || undefined,
    term,
    commitIndex,
    members,
    backupAgeMs: backup?.ageMs,
    backupUrl: group.backup?.url,
    problems: findProblems(group, backup),
    messages: group.replica.messages.status,
    pausedMachines: group.replica.pauses.names,
    faultyMethods: group.faultyMethods,
    quotaWarnings: group.quotaWarnings.map(({ message }) => message),
    undecidedIndex: group.awaitedCall?.position.index,
  };
}

/** Returns the faults of a group that this replica shows, except those of members and messages. */
export function findProblems(group: ConsoleGroup, backup: BackupState | undefined): readonly string[] {
  const { meters, ports } = group;
  const stop = group.failure ?? group.outOfService;
  const waits = ports.waits.list().filter(({ waitedMs }) => waitedMs >= MIN_SHOWN_WAIT_MS);
  const problems = stop ? [stop.message] : waits.map(describeWait);
  if (group.node?.hasDifferingStates) problems.push(DIFFERING_STATES);
  const divergence = group.node?.verification.report;
  if (divergence) problems.push(divergence);
  else if (meters.hasDiverged) problems.push('replicas have diverged; see the log of this node');
  if (group.node?.snapshots.isFailing) problems.push(FAILING_SNAPSHOTS);
  problems.push(...findLaggingSubscriptions(group), ...group.replica.entities.describeFailed());
  problems.push(...group.replica.tables.describeFailed(), ...group.replica.counters.problems);
  if (backup?.problem) problems.push(`backup: ${backup.problem}`);
  if (backup && !backup.problem && backup.ageMs > HIGH_BACKUP_AGE_MS)
    problems.push(`backup: incomplete for ${Math.round(backup.ageMs / 1_000)} s`);
  return problems;
}

function findLaggingSubscriptions({ node, replica }: ConsoleGroup): readonly string[] {
  const nowMs = node?.logClock.now() ?? replica.time;
  return replica.named.list().flatMap((record) => {
    const { hasOverflowed, name, oldestTimeMs = nowMs, pendingEvents, usedFraction } = record;
    if (hasOverflowed) return `subscription ${name} has lost events; see Sessions`;
    const isBehind = nowMs - oldestTimeMs > HIGH_LAG.ageMs || usedFraction > HIGH_LAG.usedFraction;
    return isBehind ? `subscription ${name} lags by ${pendingEvents} events; see Sessions` : [];
  });
}

/** Returns the applied index of a member, if it responds in time. */
async function probe(
  { node, ports, replica }: ConsoleGroup,
  member: GroupMember,
): Promise<number | undefined> {
  const id = node?.members.findByName(member.id)?.id ?? member.id;
  if (!node || id === node.id) return replica.appliedIndex;
  return withTimeout(
    ports.clock,
    PROBE_TIMEOUT_MS,
    node.locator.probe(id),
    () => new Error('timed out'),
  ).catch(() => undefined);
}
