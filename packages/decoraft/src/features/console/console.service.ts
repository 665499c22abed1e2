import { type Clock, compareText, DecoraftError, withTimeout } from '../../toolkit/base/index.js';
import { DASHBOARD_SERVICE, findDashboard } from '../../toolkit/dashboard/index.js';
import {
  describeStaged,
  isBlocked,
  type Call,
  type EditableValue,
  getNodeName,
  type GroupMember,
  type MessageList,
  type MessageSelection,
} from '../../toolkit/protocol/index.js';
import { decodeValue, encodeValue } from '../../toolkit/rpc/index.js';
import type { RpcServer } from '../../toolkit/rpc/server/index.js';
import type { ClusterHealth, GroupStatus } from '../../toolkit/server/index.js';
import { rpc, RpcService } from '../../toolkit/service/index.js';
import { getApplication, groupByApplication, type Replica } from '../../toolkit/state-machine/index.js';
import { GroupBackup } from '../backup/index.js';
import { describeCall, getHistory } from './history.js';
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

const PROBE_TIMEOUT_MS = 2_000;

export interface ConsoleServiceOptions {
  /** ID of this node. */
  readonly id: string;
  readonly server: RpcServer;
  readonly placesGroups?: boolean;
  readonly groups: () => readonly GroupStatus[];
  readonly checkCluster: () => Promise<ClusterHealth>;
  /** Calls a service of another node, with the permissions of this one. */
  readonly callNode: (
    id: string,
    service: string,
    method: string,
    args: readonly unknown[],
  ) => Promise<unknown>;
}

/** The figures of one node, which need no leader. For changes, the page calls the services of operators. */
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

  /** Returns the problems of the whole cluster, as `decoraft status` lists them. Takes up to 8 s. */
  @rpc health(): Promise<ClusterHealth> {
    return this.#options.checkCluster();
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
    const { replica } = this.#getGroup(group);
    const history = getHistory(replica);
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
    const nowMs = node?.logClock.now() ?? replica.time;
    return { count: timers.count + entities.timerCount, nowMs, next };
  }

  /**
   * Reads the value at a path of the data browser for an edit; `undefined` if the path ends before a field. Waits
   * up to 2 s for the last edit to arrive. An older value does no harm, because its edit is refused as a conflict.
   */
  @rpc async readValue(group: string, path: readonly string[]): Promise<EditableValue | undefined> {
    const { node, ports, replica } = this.#getGroup(group);
    if (node) await waitBriefly(ports.clock, node.reads.linearize());
    await node?.snapshots.whenRestored();
    return replica.operator.readValue(path);
  }

  /** Lists the messages and timers that have failed or wait. */
  @rpc messages(group: string, selection: MessageSelection): MessageList {
    return this.#getGroup(group).replica.messages.list(selection);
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

  #getGroup(name: string): GroupStatus {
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

async function describeGroup(group: GroupStatus): Promise<GroupRecord> {
  const { node } = group;
  const ownCommit = node?.status().commit ?? 0;
  const backup = group.findPart(GroupBackup);
  const [backupState, ...members] = await Promise.all([
    backup?.readState(),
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
    backupAgeMs: backupState?.ageMs,
    backupUrl: backup?.url,
  };
}

/** Returns the applied index of a member, if it responds in time. */
async function probe(
  { node, ports, replica }: GroupStatus,
  member: GroupMember,
): Promise<number | undefined> {
  const id = node?.members.findByName(member.id)?.id ?? member.id;
  if (!node || id === node.id) return replica.appliedIndex;
  return waitBriefly(ports.clock, node.locator.probe(id));
}

/** Returns `undefined` if `work` fails, or takes too long. */
function waitBriefly<Result>(clock: Clock, work: Promise<Result>): Promise<Result | undefined> {
  return withTimeout(clock, PROBE_TIMEOUT_MS, work, () => new Error('timed out')).catch(() => undefined);
}
