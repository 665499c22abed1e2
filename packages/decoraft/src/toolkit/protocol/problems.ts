/**
 * The one list of the problems of a cluster. The code that detects a problem returns a record. `decoraft status`,
 * `/readyz`, the metrics and the console only display records. Each code has a section in the runbook.
 */
import { compareText } from '../base/index.js';

/**
 * - `outage`: calls fail now. Stop no node.
 * - `redundancy`: the cluster serves, but a replica does not do its share. Stop no node.
 * - `attention`: an operator must act, but stopping a node is as safe as ever.
 */
export type ProblemLevel = 'outage' | 'redundancy' | 'attention';

/** The usual remedy of each code, the most urgent first. Never rename a code: alerts and scripts of users match them. */
const REMEDIES = {
  outage: {
    'no-leader': 'Start or reconnect a majority of the voters.',
    'undecided-call': 'Run `decoraft group faults`.',
    'disputed-state': 'Start all nodes, or choose a state.',
    'log-time-advancing': 'Wait for `decoraft group advance-time`, or interrupt it.',
    'disk-full': 'Delete data or other files, or enlarge the volume.',
    'state-full': 'Delete data, or raise the limit.',
    'export-full': 'Start its consumer, or run `decoraft work subscriptions NAME --delete`.',
  },
  redundancy: {
    'node-down': 'Start the node, or read its log.',
    'replica-down': 'Read the log of the node.',
    'replica-diverged': 'Start all nodes, so that it can copy the acknowledged state.',
    'disk-stalled': 'Repair the disk, or replace the node.',
    'disk-slow': 'Repair the disk, or replace the node.',
    'replica-lags': 'Wait while it catches up, or check the network, disk and processor of the node.',
    'vote-missing': 'Wait while it joins, or read the logs of the node and of the leader.',
    'files-missing': 'Wait while the node copies them.',
    'snapshots-fail': 'The log of the node has the reason.',
    'groups-unchecked': 'Use the secret, or a token with the role decoraft:admin.',
  },
  attention: {
    'node-unchecked': 'Use the secret, or a token with the role decoraft:admin.',
    'not-serving': 'Unless the node is stopping, see why your program has set that status.',
    'settings-conflict': 'Correct the settings before the next deployment.',
    'zone-holds-majority':
      'With the option placement, wait while the replicas move. Otherwise run equally many nodes in each zone.',
    'zone-unknown': 'Set DECORAFT_ZONE to the name of its host; in Kubernetes, to spec.nodeName.',
    'copy-held':
      'To replace its original, restore again with --replace. To let it act as a cluster of its own, run `decoraft machine resume --all`.',
    'diverged-earlier': 'Correct the named code, or else check the memory of that host. Then restart it.',
    'disk-nearly-full': 'Delete data or other files, or enlarge the volume.',
    'state-nearly-full': 'Delete data, or raise the limit.',
    'descriptors-low': 'Raise the limit of open files, or find the leak in your code.',
    'certificate-expires': 'Renew the files of `tls`, or check the clock and the log of the node.',
    'clock-differs': 'Correct the clock of that host.',
    'log-time-late': 'Check the clocks. If they are right, run `decoraft group advance-time`.',
    'log-time-ahead': 'Check the clocks. If they are right, see docs/operations/faults.md.',
    'backup-behind': 'Check the bucket, the credentials and the network.',
    'backup-incomplete': 'Run `decoraft backup list --verify` to see what can be restored.',
    'backup-overdue': 'Check that the nodes may delete objects, and that snapshots reach the bucket.',
    'history-overdue': 'Free disk space, start a majority of the nodes, or raise maxHistoryMs.',
    'export-overflowed': 'Create the subscription again, and copy the current state to its receiver.',
    'export-lags': 'Start its consumer, or read the errors of its handler.',
    'deployment-blocked': 'Correct the data, or deploy a corrected release.',
    'migration-failed': 'The log of the leader has the errors. A corrected release tries again.',
    'call-exceeded-limit': 'Run `decoraft group faults`, and correct the code.',
    'dead-letters': 'Run `decoraft work messages`.',
    'messages-wait': 'Run `decoraft work messages`.',
    'part-waits': 'Remove that cause. The work then continues by itself.',
    'machine-paused': 'Run `decoraft machine resume MACHINE`.',
    'user-near-quota': 'Raise the quota, give the nodes more room, or revoke the user.',
    'queue-failed-items': 'Run `decoraft work queues NAME failed`, then add `--retry` or `--remove`.',
    'queue-backlog': 'Start or add workers, or resume the queue.',
    'cron-fails': 'Run `decoraft work cron NAME` to see the errors.',
    'cron-late': 'Start its process again. `decoraft work cron NAME --run` makes up for a run.',
    'runs-paused': 'Run `decoraft work runs list WORKFLOW --state paused`.',
    'runs-stuck': 'Repair the service that the step calls.',
    'member-offline': 'Start its process, or remove the member.',
    'machine-reports': 'Run `decoraft machine dashboard MACHINE`.',
    'machine-unchecked': 'Finish a pending upgrade, or correct the dashboard of the machine.',
  },
} as const satisfies Record<ProblemLevel, Record<string, string>>;

/** Names a kind of problem, and its section in the runbook. A later version may add codes. */
export type ProblemCode = { [Level in ProblemLevel]: keyof (typeof REMEDIES)[Level] }[ProblemLevel];

/** The problems of a whole node, which all its groups report alike. */
const OF_NODE: readonly ProblemCode[] = [
  'node-down',
  'node-unchecked',
  'not-serving',
  'settings-conflict',
  'zone-unknown',
  'files-missing',
  'disk-full',
  'disk-nearly-full',
  'disk-stalled',
  'disk-slow',
  'descriptors-low',
  'certificate-expires',
  'clock-differs',
];
/** The problems of one group on one node. All remaining ones are problems of a whole group. */
const OF_REPLICA: readonly ProblemCode[] = [
  'replica-down',
  'replica-diverged',
  'replica-lags',
  'vote-missing',
  'snapshots-fail',
  'state-full',
  'state-nearly-full',
  'diverged-earlier',
  'history-overdue',
  'call-exceeded-limit',
];

/** The problems that fail `/readyz` on their node: another node serves clients better, or a vote is missing. */
const UNREADY: readonly ProblemCode[] = [
  'replica-down',
  'replica-diverged',
  'replica-lags',
  'disk-stalled',
  'vote-missing',
  'not-serving',
];

/** By cause: the problems that follow from it on the same node, or on the same replica if it names a group. */
const EFFECTS: Partial<Record<ProblemCode, readonly ProblemCode[]>> = {
  'node-down': [...OF_NODE, ...OF_REPLICA].filter((code) => code !== 'node-down'),
  'replica-down': ['vote-missing'],
  'replica-diverged': ['replica-lags'],
  'disk-stalled': ['disk-slow', 'replica-lags'],
};

/** A problem as its detector describes it. */
export interface Finding {
  readonly code: ProblemCode;
  /** Describes the problem, without a full stop. */
  readonly message: string;
  /** The affected machine, method, queue or the like. */
  readonly subject?: string | undefined;
  /** Replaces the usual remedy of the code. */
  readonly remedy?: string | undefined;
  /** Set if the problem is not in the group that has detected it. */
  readonly group?: string | undefined;
  /** Set if the problem is not on the node that has detected it. */
  readonly node?: string | undefined;
  /** The page of a dashboard that has the details. */
  readonly page?: { readonly machine: string; readonly path: readonly string[] } | undefined;
}

/** One thing that is wrong with a cluster. Its texts may quote the state, so only administrators receive them. */
export interface Problem extends Finding {
  readonly level: ProblemLevel;
  /** The next step, in full sentences. */
  readonly remedy: string;
  /** `undefined` for a problem of a whole node. */
  readonly group?: string | undefined;
  /** `undefined` for a problem of a whole group. */
  readonly node?: string | undefined;
}

const LEVELS: readonly ProblemLevel[] = ['outage', 'redundancy', 'attention'];

/** Lists all codes, the most urgent first. */
export function listProblemCodes(): readonly ProblemCode[] {
  return LEVELS.flatMap((level) => Object.keys(REMEDIES[level]) as ProblemCode[]);
}

export function isOfGroup({ code }: Finding): boolean {
  return !OF_NODE.includes(code) && !OF_REPLICA.includes(code);
}

/** Adds the level, remedy and place. Omits the group for a problem of a node, and the node for one of a group. */
export function toProblem(
  finding: Finding,
  place: { readonly group: string; readonly node?: string },
): Problem {
  const { code, group = place.group, node = place.node } = finding;
  const level = LEVELS.find((each) => code in REMEDIES[each])!;
  const remedies: Readonly<Record<string, string>> = REMEDIES[level];
  return {
    ...finding,
    level,
    remedy: finding.remedy ?? remedies[code]!,
    group: OF_NODE.includes(code) ? undefined : group,
    node: isOfGroup(finding) ? undefined : node,
  };
}

/** Whether the node that has the problem should receive no clients. */
export function isUnready({ code }: Problem): boolean {
  return UNREADY.includes(code);
}

/** Whether no node may be stopped while the problem lasts. */
export function isUrgent({ level }: Problem): boolean {
  return level !== 'attention';
}

/** Sorts problems by urgency. Of those with the same code, place and subject, keeps the first. */
export function mergeProblems(problems: readonly Problem[]): readonly Problem[] {
  const distinct = new Map<string, Problem>();
  for (const problem of problems) {
    const { code, group, node, page, subject } = problem;
    // A dashboard may report several problems of one subject.
    const key = JSON.stringify([code, group, node, subject, page && problem.message]);
    if (!distinct.has(key)) distinct.set(key, problem);
  }
  const codes = listProblemCodes();
  return [...distinct.values()].toSorted(
    (left, right) =>
      LEVELS.indexOf(left.level) - LEVELS.indexOf(right.level) ||
      codes.indexOf(left.code) - codes.indexOf(right.code) ||
      compareText(describePlace(left), describePlace(right)),
  );
}

const toKey = (...parts: readonly (string | undefined)[]): string => JSON.stringify(parts);

/** Omits the problems that another one explains: a stalled disk, for example, makes its replicas lag. */
export function omitEffects(problems: readonly Problem[]): readonly Problem[] {
  const explained = new Set(
    problems.flatMap(({ code, group, node }) =>
      (EFFECTS[code] ?? []).map((effect) => toKey(effect, node, group)),
    ),
  );
  return problems.filter(
    ({ code, group, node }) =>
      !explained.has(toKey(code, node, undefined)) && !explained.has(toKey(code, node, group)),
  );
}

/** Returns a text such as `group main, node b`. */
export function describePlace({ group, node }: Problem): string {
  return [group && `group ${group}`, node && `node ${node}`].filter(Boolean).join(', ');
}

/** Returns one line with the place, the message, the remedy and the code. */
export function describeProblem(problem: Problem): string {
  return `${describePlace(problem)}: ${problem.message}. ${problem.remedy} [${problem.code}]`;
}
