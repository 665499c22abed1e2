import { Argument } from 'commander';
import { DecoraftError } from 'decoraft/client';
import type { GroupMember } from 'decoraft/internal/service/client';
import { sleep, systemClock } from 'decoraft/internal/base';
import type { GroupInfo } from 'decoraft/internal/protocol';
import type { ClusterAdmin, ClusterSurvey } from 'decoraft/server';
import { formatTable } from '../output.js';
import { EXIT } from '../command.js';
import { defineClusterCommand, type Invocation } from './cluster-command.js';
import { listRoots, useAdmin, visit } from './groups.js';

export const POLL_MS = 200;
export const REPORT_INTERVAL_MS = 5_000;
/** Shorter waits are part of normal work. */
export const MIN_SHOWN_WAIT_MS = 1_000;

export const membersCommand = defineClusterCommand({
  description: 'Lists the nodes with their addresses and votes.',
  run: withAdmin(async (admin, { report }) => {
    const { members } = (await admin.survey()).view;
    const rows = members.map(({ address, id, role }) => [id, address, role]);
    report(members, formatTable([{ title: 'ID' }, { title: 'ADDRESS' }, { title: 'ROLE' }], rows));
  }),
});

export const addCommand = defineClusterCommand({
  description:
    'Adds a voter: waits until the node has joined, promotes it if it is a learner, and returns ' +
    'when it votes. Start the node with an empty directory and the addresses of the cluster, before ' +
    'or after this command.',
  define: (command) => command.argument('<id>'),
  run: withAdmin(async (admin, invocation) => {
    const [id = ''] = invocation.positionals;
    const find = ({ members }: GroupInfo): GroupMember | undefined => members.find((one) => one.id === id);
    const start = `start it with an empty directory, DECORAFT_ID=${id} and DECORAFT_PEERS, or read its log`;
    await waitFor(admin, invocation, `${id} to join; ${start}`, find);
    await admin.promote(id);
    const votes = (view: GroupInfo): boolean => find(view)?.role === 'voter';
    await waitFor(admin, invocation, `${id} to catch up; it will then vote by itself`, votes);
    invocation.report({ added: id }, [`${id} is a voter.`]);
  }),
});

export const removeCommand = defineClusterCommand({
  description: 'Removes a node from the group, whether it runs or not. A leader first hands over.',
  define: (command) =>
    command
      .argument('<id>')
      .option('--force', 'Remove it even if no majority of the remaining voters responds to this command.'),
  run: withAdmin(async (admin, { options, positionals: [id = ''], report }) => {
    await admin.remove(id, { force: options['force'] === true });
    report({ removed: id }, [
      `${id} was removed. Stop it, unless it runs other groups that were not drained.`,
    ]);
  }),
});

export const transferCommand = defineClusterCommand({
  description:
    'Makes a voter the leader: by default, the other one that can serve first. Refuses one that is catching up.',
  define: (command) => command.argument('[id]'),
  run: withAdmin(async (admin, invocation) => {
    const [to] = invocation.positionals;
    await admin.transferLeadership(to);
    const { id } = await waitFor(
      admin,
      invocation,
      'the new leader to respond',
      ({ role }) => role === 'leader',
    );
    if (id !== (to ?? id)) throw new DecoraftError('NotLeader', `${id} was elected instead of ${to}; retry`);
    invocation.report({ leader: id }, [`${id} is the leader.`]);
  }),
});

export const upgradesCommand = defineClusterCommand({
  description:
    '`hold` keeps the machines of all groups on their releases, so that a new build can be rolled back. After ' +
    '`release`, the group switches when all nodes can and its new indexes are built. After that switch, the ' +
    'previous build only starts after `decoraft rollback`.',
  define: (command) => command.addArgument(new Argument('<action>').choices(['hold', 'release'])),
  async run(invocation) {
    const upgradesHeld = invocation.positionals[0] === 'hold';
    const exitCode = await visit(invocation, await listRoots(invocation), (admin) =>
      admin.setUpgradesHeld(upgradesHeld),
    );
    if (exitCode === EXIT.done) invocation.report({ upgradesHeld }, [describeHold(upgradesHeld)]);
    return exitCode;
  },
});

export function withAdmin<Result>(work: (admin: ClusterAdmin, invocation: Invocation) => Promise<Result>) {
  return (invocation: Invocation): Promise<Result> =>
    useAdmin(invocation, invocation.group, (admin) => work(admin, invocation));
}

/** Polls the cluster until its view meets a condition, and says every few seconds what it waits for. */
export async function waitFor(
  admin: ClusterAdmin,
  { terminal, timeoutMs }: Invocation,
  what: string,
  isMet: (view: GroupInfo, survey: ClusterSurvey) => unknown,
): Promise<GroupInfo> {
  const startedMs = systemClock.monotonicMs();
  for (let reportMs = MIN_SHOWN_WAIT_MS; ; await sleep(systemClock, POLL_MS)) {
    const survey = await admin.survey();
    if (await isMet(survey.view, survey)) return survey.view;
    const waitedMs = systemClock.monotonicMs() - startedMs;
    if (waitedMs >= timeoutMs) throw new DecoraftError('DeadlineExceeded', `timed out waiting for ${what}`);
    if (waitedMs < reportMs) continue;
    terminal.printError(`Waiting for ${what}.`);
    reportMs += REPORT_INTERVAL_MS;
  }
}

/** Like {@link waitFor}, until each member that follows a leader has a change, and a snapshot after it. */
export async function waitUntilSaved(
  admin: ClusterAdmin,
  invocation: Invocation,
  what: string,
  hasChange: (info: GroupInfo) => boolean,
): Promise<void> {
  const isSaved = (info: GroupInfo): boolean => hasChange(info) && info.isSwitchSaved;
  await waitFor(
    admin,
    invocation,
    what,
    (view, { nodes }) => isSaved(view) && nodes.every(({ info }) => !info?.leader || isSaved(info)),
  );
}

export function describeHold(isHeld: boolean): string {
  return isHeld ? 'Upgrades are held until `decoraft machine upgrades release`.' : 'Upgrades are released.';
}
