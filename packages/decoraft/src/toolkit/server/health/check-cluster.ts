/**
 * Collects the problems of all replicas, and adds those that only a comparison shows: a node that does not respond, a
 * group without a leader, a replica that lags, a majority in one zone. The command line and the nodes run the same check.
 */
import { type Clock, getErrorMessage, sleep } from '../../base/index.js';
import {
  type Finding,
  type GroupInfo,
  type GroupMember,
  mergeProblems,
  omitEffects,
  type Problem,
  type ProblemCode,
  toProblem,
} from '../../protocol/index.js';
import { addWaits } from './replica-problems.js';
import type { ReplicaReport } from './report.js';
import { findZoneProblems } from './zone-problems.js';

/** A replica is up to date if it reaches, within this time, the entry that its leader had when the check began. */
const CATCH_UP_MS = 2_000;
const FIRST_PAUSE_MS = 25;
/** A voter with one of these problems does not count towards `failureTolerance`, even if it has all entries. */
const NOT_SPARE: readonly ProblemCode[] = [
  'replica-diverged',
  'replica-lags',
  'files-missing',
  'disk-stalled',
  'disk-slow',
];

/** The result of a check of all nodes and groups. */
export interface ClusterHealth {
  /** The most urgent first. The cluster is healthy if there are none. */
  readonly problems: readonly Problem[];
  /** The number of further nodes that may fail: the least of all groups. Counts only voters that are up to date. */
  readonly failureTolerance: number;
}

export interface CheckedGroup {
  readonly name: string;
  /** The nodes to call first. The leader of the group then names its members. */
  readonly members: readonly GroupMember[];
  /** The ID of the expected cluster. A report from another cluster counts as an error. */
  readonly cluster?: number | undefined;
  /** Set for a placed group: the nodes that should vote. Its other replicas are in transit, and are ignored. */
  readonly placedOn?: readonly string[];
}

export interface CheckPorts {
  readonly clock: Clock;
  /** Must settle within a few seconds. */
  readonly readReport: (group: string, member: GroupMember) => Promise<ReplicaReport>;
}

type Response = Partial<ReplicaReport> & { readonly error?: string };

/** Never rejects: a replica that cannot be checked is a problem. Waits up to 2 s for replicas that lag. */
export async function checkCluster(
  groups: readonly CheckedGroup[],
  ports: CheckPorts,
): Promise<ClusterHealth> {
  const checks = groups.map((group) => new GroupCheck(group, ports));
  const results = await Promise.all(checks.map((check) => check.run()));
  const all = [...results.flatMap(({ problems }) => problems), ...findZoneProblems(checks)];
  return {
    problems: mergeProblems(omitEffects(all)),
    failureTolerance: Math.min(...results.map(({ failureTolerance }) => failureTolerance)),
  };
}

/** Lists the placed groups for a check. `nodes` are the members of `main`, which have the addresses. */
export function toCheckedGroups(
  placed: readonly { name: string; nodes: readonly string[]; leaving: readonly string[] }[],
  nodes: readonly GroupMember[],
): readonly CheckedGroup[] {
  return placed.map(({ leaving, name, nodes: placedOn }) => ({
    name,
    placedOn,
    members: nodes
      .filter(({ id }) => placedOn.includes(id) || leaving.includes(id))
      .map((node) => ({ ...node, role: 'voter' })),
  }));
}

class GroupCheck {
  readonly #group: CheckedGroup;
  readonly #ports: CheckPorts;
  /** The latest response of each node, by its ID. */
  readonly #responses = new Map<string, Response>();
  /** The entry that a replica must have applied; `undefined` until a leader has responded. */
  #wantedIndex: number | undefined;

  constructor(group: CheckedGroup, ports: CheckPorts) {
    this.#group = group;
    this.#ports = ports;
  }

  async run(): Promise<ClusterHealth> {
    const { clock } = this.#ports;
    await this.#read(this.#group.members);
    await this.#read(this.#members.filter(({ id }) => !this.#responses.has(id)));
    // Poll for a while before reporting: a busy follower always lags by a few entries, and elections take time.
    const deadlineMs = clock.monotonicMs() + CATCH_UP_MS;
    for (let pauseMs = FIRST_PAUSE_MS; this.#isUnsettled && clock.monotonicMs() < deadlineMs; pauseMs *= 2) {
      await sleep(clock, Math.min(pauseMs, deadlineMs - clock.monotonicMs()));
      await this.#read(this.#members.filter(({ id }) => !this.#responses.get(id)?.error));
    }
    return { problems: this.#listProblems(), failureTolerance: this.#countSpareVoters() };
  }

  get name(): string {
    return this.#group.name;
  }

  get voters(): readonly string[] {
    return this.#members.filter(isVoter).map(({ id }) => id);
  }

  get zones(): readonly (readonly [node: string, zone: string])[] {
    return [...this.#responses].flatMap(([id, { zone }]) => (zone === undefined ? [] : [[id, zone]]));
  }

  async #read(members: readonly GroupMember[]): Promise<void> {
    await Promise.all(
      members.map(async (member) => this.#responses.set(member.id, await this.#call(member))),
    );
    this.#wantedIndex ??= this.#leader?.appliedIndex;
  }

  async #call(member: GroupMember): Promise<Response> {
    const { cluster, name, placedOn } = this.#group;
    try {
      const report = await this.#ports.readReport(name, member);
      const { info } = report;
      const isOther = info && (info.id !== member.id || info.cluster !== (cluster ?? info.cluster));
      if (!isOther) return report;
      // Another node has responded. For a placed group, the called node relays calls if it runs no replica.
      return { error: placedOn ? 'its replica does not run' : `another node responds at ${member.address}` };
    } catch (thrown) {
      return { error: getErrorMessage(thrown) };
    }
  }

  get #leader(): GroupInfo | undefined {
    const infos = [...this.#responses.values()].flatMap(({ info }) => info ?? []);
    return infos.filter(({ role }) => role === 'leader').toSorted((left, right) => right.term - left.term)[0];
  }

  get #members(): readonly GroupMember[] {
    const members = this.#leader?.members ?? this.#group.members;
    return this.#group.placedOn ? members.filter(isVoter) : members;
  }

  get #majority(): number {
    return Math.floor(this.#members.filter(isVoter).length / 2) + 1;
  }

  get #hasMajority(): boolean {
    return (
      this.#members.filter((member) => isVoter(member) && this.#getInfo(member)).length >= this.#majority
    );
  }

  get #isUnsettled(): boolean {
    return (
      this.#hasMajority && this.#members.some((member) => this.#getInfo(member) && !this.#isUpToDate(member))
    );
  }

  #getInfo({ id }: GroupMember): GroupInfo | undefined {
    return this.#responses.get(id)?.info;
  }

  #isUpToDate(member: GroupMember): boolean {
    const info = this.#getInfo(member);
    const leader = this.#leader;
    return leader !== undefined && info?.leader === leader.id && info.appliedIndex >= this.#wantedIndex!;
  }

  #countSpareVoters(): number {
    const isWorking = (member: GroupMember): boolean =>
      isVoter(member) &&
      this.#isUpToDate(member) &&
      !this.#responses.get(member.id)?.problems?.some(({ code }) => NOT_SPARE.includes(code));
    return Math.max(0, this.#members.filter(isWorking).length - this.#majority);
  }

  #listProblems(): readonly Problem[] {
    const group = this.#group.name;
    const problems = this.#members.flatMap((member) => [
      ...(this.#responses.get(member.id)?.problems ?? []),
      ...this.#compare(member).map((finding) => toProblem(finding, { group, node: member.id })),
    ]);
    if (this.#leader && this.#hasMajority) return [...problems, ...this.#findMissingVotes()];
    return [...problems, toProblem(this.#explainNoLeader(problems), { group })];
  }

  #explainNoLeader(problems: readonly Problem[]): Finding {
    const code = 'no-leader';
    if (problems.some((problem) => problem.code === 'replica-diverged')) {
      const remedy =
        'Start all nodes, and one with the Node.js of the first run. The last resort is `decoraft group accept`.';
      return { code, message: 'no leader has the acknowledged state, so commands fail', remedy };
    }
    const message = `${this.#hasMajority ? 'no leader' : 'no majority responds'}, so commands fail`;
    return { code, message };
  }

  #compare(member: GroupMember): readonly Finding[] {
    const { error, info } = this.#responses.get(member.id) ?? { error: 'it has just joined' };
    if (error !== undefined)
      return [{ code: this.#group.placedOn ? 'replica-down' : 'node-down', message: error }];
    const leader = this.#leader;
    return info && leader ? [...this.#findLag(member, info, leader), ...this.#findMissingBackup(info)] : [];
  }

  /** Reports a node without the option `backup` if another node has it: uploads stop whenever the first one leads. */
  #findMissingBackup(info: GroupInfo): readonly Finding[] {
    const { id } = info;
    const isExpected = [...this.#responses.values()].some((response) => hasBackup(response.info));
    if (!isExpected || hasBackup(info)) return [];
    const message = `node ${id} lacks the option backup`;
    return [
      { code: 'backup-behind', subject: id, message, remedy: 'Set it, or DECORAFT_BACKUP, on all nodes.' },
    ];
  }

  #findLag(member: GroupMember, info: GroupInfo, leader: GroupInfo): readonly Finding[] {
    if (this.#isUpToDate(member)) return [];
    const lag =
      info.leader === leader.id
        ? `${leader.appliedIndex - info.appliedIndex} entries behind the leader`
        : `does not follow the leader ${leader.id}`;
    return [{ code: 'replica-lags', message: addWaits(lag, info.waiting) }];
  }

  /** Only compares the number of voters: a group that moves to other nodes has enough, but not yet the planned ones. */
  #findMissingVotes(): readonly Problem[] {
    const { name: group, placedOn = [] } = this.#group;
    const voters = this.#members.map(({ id }) => id);
    if (voters.length >= placedOn.length) return [];
    const message = `does not vote yet, so the group has ${voters.length} of ${placedOn.length} replicas`;
    return placedOn
      .filter((node) => !voters.includes(node))
      .map((node) => toProblem({ code: 'vote-missing', message }, { group, node }));
  }
}

function hasBackup(info: GroupInfo | undefined): boolean {
  return Boolean(info?.backup ?? info?.expectsBackup);
}

function isVoter({ role }: GroupMember): boolean {
  return role !== 'learner';
}
