/** `decoraft status`: the progress of the nodes, and the one list of problems. */
import { openPlacement } from 'decoraft/features/placement';
import {
  type Clock,
  DecoraftError,
  describeWait,
  escapeControls,
  getErrorMessage,
  hasCode,
  systemClock,
} from 'decoraft/internal/base';
import {
  type GroupOverview,
  PLACEMENT_NAME,
  type PlacementOverview,
} from 'decoraft/internal/features/placement';
import {
  type ApplicationRelease,
  type BackupState,
  DEFAULT_GROUP,
  describeProblem,
  describeStaged,
  isUrgent,
  mergeProblems,
  type Problem,
  toProblem,
} from 'decoraft/internal/protocol';
import { checkCluster, type ClusterHealth, fetchReport, toCheckedGroups } from 'decoraft/internal/server';
import type { ClusterAdmin, ClusterSurvey } from 'decoraft/server';
import { EXIT, type ExitCode } from '../command.js';
import { formatCount, formatNumber, formatTable } from '../output.js';
import { defineClusterCommand } from './cluster-command.js';
import { describePlacement } from './describe-placement.js';
import { describeHold, MIN_SHOWN_WAIT_MS, withAdmin } from './members.js';
import { describeMembership, type MembershipStatus, readMembership } from './membership-status.js';
import { checkPlainServers } from './plain-servers.js';

/** One cause can affect every group, and must not hide the other problems. */
const SHOWN_PER_CODE = 5;

export const statusCommand = defineClusterCommand({
  description:
    'Checks all nodes and groups, and lists their problems. Also works without a leader. Says "Healthy" if it has ' +
    'found none. Exits with 1 while no node may be stopped, because calls fail or redundancy is reduced.\n\n' +
    'With --json, `healthy` is true if there is no problem. `problems` has one line for each, the most urgent first, ' +
    'and `problemRecords` has its `code`, `level`, `message`, `remedy`, `group`, `node` and `subject`. ' +
    '`failureTolerance` is the number of nodes that may still fail: the least of all groups. It counts a voter whose ' +
    'disk is sound, and that catches up with its leader within 2 s. `undecidedIndex` is the entry for whose ' +
    'decision the group waits.\n\n' +
    'With the addresses of plain servers, checks those, and exits with 1 if one does not respond. With --json, `servers` ' +
    'then has the `address`, `state` and `services` of each.\n\n' +
    'With --group, checks only that group, also one that you have started with RaftService yourself. ' +
    'A token without the role decoraft:admin sees neither the problems of nodes ' +
    'nor placed groups. So it never gets "Healthy", and gets exit code 1 if the cluster places groups.',
  define: (command) =>
    command.option('--all', 'List all placed groups and all problems, not only the first.'),
  run: withAdmin(async (admin, invocation) => {
    const survey = await admin.survey().catch((thrown: unknown) => DecoraftError.from(thrown));
    const errors = survey instanceof DecoraftError ? [survey] : survey.nodes.map(({ error }) => error);
    // A plain server lacks the service of the group.
    if (errors.some((error) => error?.code === 'Unimplemented')) {
      const exitCode = await checkPlainServers(admin, invocation);
      if (exitCode !== undefined) return exitCode;
    }
    if (survey instanceof DecoraftError) throw survey;
    const { data, exitCode, lines } = await readStatus(admin, {
      survey,
      clock: systemClock,
      showsAll: invocation.options['all'] === true,
      readMembership: (found) => readMembership(invocation, found),
    });
    invocation.report(data, lines);
    return exitCode;
  }),
});

interface StatusOptions {
  /** By default, a new one. */
  readonly survey?: ClusterSurvey;
  readonly clock: Clock;
  readonly showsAll: boolean;
  readonly readMembership: (survey: ClusterSurvey) => Promise<MembershipStatus | undefined>;
}

/** Returns all that the command prints. Opens no connection of its own, so it also runs in virtual time. */
export async function readStatus(
  admin: ClusterAdmin,
  options: StatusOptions,
): Promise<{ readonly data: Status; readonly lines: readonly string[]; readonly exitCode: ExitCode }> {
  const { clock, showsAll } = options;
  const survey = options.survey ?? (await admin.survey());
  const [{ health, placement }, membership] = await Promise.all([
    check(admin, survey, clock),
    options.readMembership(survey),
  ]);
  const status = toStatus(survey, health, placement?.groups ?? []);
  return {
    data: { ...status, ...(placement && { placement }), ...(membership && { membership }) },
    lines: [
      ...describeStatus(status),
      ...(membership ? [describeMembership(membership)] : []),
      ...(placement ? ['', ...describePlacement(placement, showsAll)] : []),
      '',
      ...listProblems(health.problems, showsAll ? Infinity : SHOWN_PER_CODE),
      ...summarize(status),
    ],
    exitCode: health.problems.some(isUrgent) ? EXIT.failed : EXIT.done,
  };
}

async function check(
  admin: ClusterAdmin,
  survey: ClusterSurvey,
  clock: Clock,
): Promise<{ readonly health: ClusterHealth; readonly placement?: PlacementOverview }> {
  if (!survey.view.machines.some(({ name }) => name === PLACEMENT_NAME))
    return { health: await checkGroups(admin, survey, [], clock) };
  try {
    // The call would wait for a leader until its timeout.
    if (survey.view.role !== 'leader') throw new Error('only a leader lists them');
    const placement = await openPlacement(admin).overview();
    return { health: await checkGroups(admin, survey, placement.groups, clock), placement };
  } catch (thrown) {
    const message = `the placed groups could not be listed: ${getErrorMessage(thrown)}`;
    const remedy = hasCode(thrown, 'PermissionDenied')
      ? undefined
      : 'Try again when this group has a leader.';
    const unchecked = toProblem({ code: 'groups-unchecked', message, remedy }, { group: admin.group });
    const { problems } = await checkGroups(admin, survey, [], clock);
    return { health: { problems: mergeProblems([...problems, unchecked]), failureTolerance: 0 } };
  }
}

function checkGroups(
  { channels, group: name, surveyTimeoutMs: timeoutMs }: ClusterAdmin,
  { nodes, view: { cluster, members } }: ClusterSurvey,
  placed: readonly GroupOverview[],
  clock: Clock,
): Promise<ClusterHealth> {
  return checkCluster([{ name, members, cluster }, ...toCheckedGroups(placed, members)], {
    clock,
    async readReport(group, member) {
      // The operator may have given another address of the node, such as that of a tunnel.
      const surveyed =
        nodes.find(({ info }) => info?.id === member.id) ??
        nodes.find(({ address }) => address === member.address);
      // The survey has already waited for this node.
      if (surveyed?.error?.mayHaveHappened) throw surveyed.error;
      // In a placed group, the given address may only relay the info of a member.
      const { address } = (name === DEFAULT_GROUP && surveyed) || member;
      return fetchReport({ channels, clock }, { address, group, timeoutMs });
    },
  });
}

type Status = ReturnType<typeof toStatus>;

/** The fields of `--json`. Scripts read them, so never rename one. */
function toStatus(
  { nodes, view }: ClusterSurvey,
  { failureTolerance, problems }: ClusterHealth,
  placed: readonly GroupOverview[],
) {
  const members = view.members.map((member) => {
    const info = nodes.find((node) => node.info?.id === member.id)?.info;
    const error = nodes.find(({ address }) => address === member.address)?.error;
    return {
      ...member,
      state: info?.role ?? 'unreachable',
      leader: info?.leader ?? null,
      term: info?.term ?? null,
      appliedIndex: info?.appliedIndex ?? null,
      behind: info ? Math.max(0, view.commitIndex - info.appliedIndex) : null,
      snapshotsFail: info?.hasFailingSnapshots ?? false,
      sick: info?.isSick ?? false,
      divergence: info?.divergence ?? null,
      waiting: info?.waiting ?? [],
      error: info ? null : (error?.message ?? 'it was not found at its address'),
    };
  });
  return {
    healthy: problems.length === 0,
    problems: problems.map(describeProblem),
    problemRecords: problems,
    leader: view.leader ?? null,
    failureTolerance,
    commitIndex: view.commitIndex,
    undecidedIndex: view.undecided?.index ?? null,
    dispute: view.dispute ?? null,
    members,
    applications: view.applications,
    machines: view.machines,
    removedMachines: view.removedMachines,
    upgradesHeld: view.areUpgradesHeld,
    backup: view.backup ? includeGroups(view.backup, placed) : null,
  };
}

/** A restore needs all groups, so the backup is as old as that of the oldest. */
function includeGroups(backup: BackupState, groups: readonly GroupOverview[]): BackupState {
  const ageMs = groups.reduce((oldest, { backupAgeMs = 0 }) => Math.max(oldest, backupAgeMs), backup.ageMs);
  const unknown = groups.find(({ backupAgeMs }) => backupAgeMs === undefined);
  return { ...(unknown && { problem: `but ${unknown.name} reports no backup` }), ...backup, ageMs };
}

function describeStatus({
  applications,
  backup,
  members,
  removedMachines,
  upgradesHeld,
}: Status): readonly string[] {
  const columns = [
    ...['ID', 'ADDRESS', 'STATE'].map((title) => ({ title })),
    ...['TERM', 'APPLIED', 'BEHIND'].map((title) => ({ title, align: 'right' as const })),
  ];
  const rows = members.map(({ address, appliedIndex, behind, id, role, state, term }) => [
    id,
    address,
    role === 'voter' ? state : `${state} (${role})`,
    ...[term, appliedIndex, behind].map((value) => (value === null ? '-' : formatNumber(value))),
  ]);
  const lines = [...formatTable(columns, rows), ''];
  for (const { id, waiting } of members) {
    for (const wait of waiting)
      if (wait.waitedMs >= MIN_SHOWN_WAIT_MS) lines.push(`${id}: ${describeWait(wait)}`);
  }
  lines.push(...applications.flatMap(describeRelease));
  for (const { hasRows, name } of removedMachines)
    lines.push(`${name} is removed${hasRows ? ', and its rows are being deleted' : ''}.`);
  if (backup) {
    const age = `${formatNumber(Math.round(backup.ageMs / 1_000))} s`;
    lines.push(`Backup: ${age} old, ${backup.problem ?? `up to entry ${formatNumber(backup.index)}`}.`);
  }
  if (upgradesHeld) lines.push(describeHold(true));
  return lines;
}

function describeRelease(running: ApplicationRelease): readonly string[] {
  const { application, leftOver, machines, release, rolledBackFrom } = running;
  const lines = [`${application} runs release ${release}: ${machines.join(', ')}`];
  if (rolledBackFrom && !running.staged)
    lines.push(
      `${application} is rolled back from release ${rolledBackFrom}, until a newer one is deployed.`,
    );
  for (const name of leftOver)
    lines.push(`${name} is not part of release ${release}, and refuses new commands.`);
  return [...lines, ...describeStaged(running).map(escapeControls)];
}

/** @param problems Sorted, so that those with one code follow each other. */
function listProblems(problems: readonly Problem[], limitPerCode: number): readonly string[] {
  return [...new Set(problems.map(({ code }) => code))].flatMap((code) => {
    const lines = problems.filter((problem) => problem.code === code).map(describeProblem);
    const hidden = lines.length - limitPerCode;
    const more = hidden > 0 ? [`… and ${formatNumber(hidden)} more; pass --all. [${code}]`] : [];
    return [...lines.slice(0, limitPerCode).map(escapeControls), ...more];
  });
}

function summarize({ failureTolerance, leader, problemRecords: problems }: Status): readonly string[] {
  const [worst] = problems;
  const count = formatCount(problems.length, 'problem');
  if (worst?.level === 'outage') return [`Outage: ${count}. Stop no node.`];
  // The tolerance of the cluster is unknown.
  if (problems.some(({ code }) => code === 'groups-unchecked'))
    return [`Not checked: ${count}. Stop no node.`];
  const tolerance =
    failureTolerance > 0
      ? `The cluster survives the failure of ${failureTolerance} more voter(s).`
      : 'The cluster cannot survive a failure: commands stop if one more voter fails.';
  if (!worst) return [tolerance, `Healthy: all nodes follow ${leader}.`];
  return [tolerance, isUrgent(worst) ? `Degraded: ${count}. Stop no node.` : `Needs attention: ${count}.`];
}
