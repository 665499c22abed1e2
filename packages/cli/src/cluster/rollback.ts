import { Option } from 'commander';
import { DecoraftError } from 'decoraft/client';
import {
  getRootGroup,
  type GroupInfo,
  type RollbackRequest,
  type RollbackStep,
} from 'decoraft/internal/protocol';
import type { ClusterAdmin } from 'decoraft/server';
import { EXIT, UsageError } from '../command.js';
import { defineClusterCommand, type Invocation } from './cluster-command.js';
import { listGroups, listRoots, qualify, visit } from './groups.js';
import { waitUntilSaved } from './members.js';

/** The groups of a cluster switch at different moments of one rolling update. */
const DEPLOYMENT_MS = 600_000;

const SEE_RELEASES = '`decoraft status` lists the machines with their releases.';

interface GroupStep extends RollbackStep {
  readonly group: string;
}

export const rollbackCommand = defineClusterCommand({
  description:
    'Switches machines back to their previous releases, in all groups and without a deployment: by default those ' +
    'that the last deployment has changed. They stay there until a newer release is on all members. Services, and ' +
    'data that the bad release has written, stay as they are. Without --force, only shows the switch. Safe to repeat.',
  define: (command) =>
    command
      .argument('[machines...]', 'Registered names.')
      .option('--to <release>', 'The number of another release that the named machines have run recently.')
      .addOption(new Option('--undo', 'Return to the newest release.').conflicts('to'))
      .option('--force', 'Confirms the change.'),
  nextSteps: { NotFound: SEE_RELEASES, InvalidArgument: SEE_RELEASES },
  async run(invocation) {
    const request = parseRequest(invocation);
    const found: GroupStep[] = [];
    const planned = await visit(invocation, await listRoots(invocation), async (admin, group) => {
      for (const step of await plan(admin, request)) found.push({ ...step, group });
    });
    const steps = selectSteps(found, request);
    if (!invocation.options['force']) {
      invocation.report(steps, [
        ...steps.flatMap(describeStep),
        'Nothing was changed. Add --force to switch.',
      ]);
      return planned;
    }

    const roots = [...new Set(steps.map(({ group }) => group))];
    const getSteps = (part: string) => steps.filter(({ group }) => group === getRootGroup(part));
    const switched = await visit(invocation, roots, async (admin, group) => {
      await admin.rollBack({ ...request, machines: getSteps(group).map(({ machine }) => machine) });
    });
    const parts = (await listGroups(invocation)).filter((part) => roots.includes(getRootGroup(part)));
    const saved = await visit(invocation, parts, (admin, part) =>
      awaitMembers(admin, invocation, getSteps(part)),
    );
    const isDone = [planned, switched, saved].every((exitCode) => exitCode === EXIT.done);
    const done = request.to === 'newest' ? 'The rollback is undone.' : 'Rolled back.';
    const summary = isDone ? done : 'Not all groups have switched; repeat this command.';
    invocation.report(steps, [...steps.flatMap(describeStep), summary]);
    return isDone ? EXIT.done : EXIT.failed;
  },
});

function parseRequest({ options, positionals }: Invocation): RollbackRequest {
  const machines = positionals.length > 0 ? positionals : undefined;
  const { to, undo } = options;
  if (typeof to !== 'string') return { machines, to: undo ? 'newest' : undefined };
  if (!/^\d+$/.test(to)) throw new UsageError(`--to must be the number of a release, got ${to}`);
  if (!machines)
    throw new UsageError('--to needs the name of a machine, because each counts its own releases');
  return { machines, to: Number(to) };
}

/** A group need not have all requested machines. */
async function plan(admin: ClusterAdmin, request: RollbackRequest): Promise<readonly RollbackStep[]> {
  const own = request.machines && (await admin.survey()).view.machines.map(({ name }) => name);
  const machines = own?.filter((name) => request.machines?.includes(name));
  return admin.rollBack({ ...request, machines, isDryRun: true });
}

/** Leaves out the groups that the last deployment has not changed. Throws unless all other steps are possible. */
function selectSteps(found: readonly GroupStep[], { machines, to }: RollbackRequest): readonly GroupStep[] {
  const unknown = machines?.find((name) => !found.some(({ machine }) => machine === name));
  if (unknown !== undefined) throw new DecoraftError('NotFound', `no group runs a machine ${unknown}`);
  if (found.length === 0) {
    const noSwitch = 'no machine has switched to another release yet; to go back, start the previous build';
    throw new DecoraftError('NotFound', to === 'newest' ? 'no machine is rolled back' : noSwitch);
  }
  const lastMs = found.reduce((latestMs, { deployedAtMs }) => Math.max(latestMs, deployedAtMs), 0);
  const isExplicit = machines !== undefined || to !== undefined;
  const steps = found.filter(({ deployedAtMs }) => isExplicit || deployedAtMs > lastMs - DEPLOYMENT_MS);
  const refused = steps.find(({ refusal }) => refusal !== undefined);
  if (!refused) return steps;
  const others = steps.length > 1 ? '. To switch only the others, name the machines or pass --group' : '';
  const message = `nothing was changed: in group ${refused.group}, ${refused.refusal}${others}`;
  throw new DecoraftError('InvalidArgument', message);
}

/** Waits until each running member of a group has a snapshot after the switch, from which the previous build starts. */
async function awaitMembers(
  admin: ClusterAdmin,
  invocation: Invocation,
  steps: readonly GroupStep[],
): Promise<void> {
  const hasSwitched = ({ machines }: GroupInfo): boolean =>
    machines.every(({ name, release }) =>
      steps.every(({ machine, to }) => machine !== name || to === release),
    );
  const what = 'all members to save the switch, which the leader has made; see `decoraft status`';
  await waitUntilSaved(admin, invocation, what, hasSwitched);
}

function describeStep({ deployedAtMs, from, group, machine, notes, to }: GroupStep): readonly string[] {
  const name = qualify(group, machine);
  if (from === to) return [`${name}: already runs release ${to}`];
  const deployed = `last deployment ${new Date(deployedAtMs).toISOString()}`;
  return [`${name}: release ${from} → ${to} (${deployed})`, ...notes.map((note) => `  ${note}`)];
}
