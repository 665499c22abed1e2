import { escapeControls } from 'decoraft/internal/base';
import {
  type Cluster,
  CONFIGURATION_NAME,
  ConfigurationClient,
  deleteNamedSubscription,
  listNamedSubscriptions,
  skipNamedEvent,
} from 'decoraft/client';
import { getRootGroup, isChildGroup } from 'decoraft/internal/protocol';
import { UsageError } from '../command.js';
import { formatBytes, formatNumber, formatTable } from '../output.js';
import { defineClusterCommand, type Invocation, withCluster } from './cluster-command.js';
import { listRoots, qualify, readGroups } from './groups.js';

const COLUMNS = [
  ...['NAME', 'MACHINE', 'WHEN FULL'].map((title) => ({ title })),
  ...['CONSUMERS', 'PENDING', 'SIZE', 'USED'].map((title) => ({ title, align: 'right' as const })),
];

export const subscriptionsCommand = defineClusterCommand({
  description: 'Lists the named subscriptions of all groups, with the events that wait for their consumers.',
  define: (command) =>
    command
      .argument('[name]')
      .option('--delete', 'Delete the subscription, with its pending events.')
      .option('--oldest', 'Show the event that its consumer must handle next.')
      .option('--skip <position>', 'Drop that event for good, if it has this position.'),
  run(invocation) {
    const { group, options, positionals, report } = invocation;
    const [name] = positionals;
    const [action, other] = ['delete', 'oldest', 'skip'].filter((flag) => options[flag] !== undefined);
    if (other) throw new UsageError(`pass either --${action} or --${other}`);
    if (action && name === undefined) throw new UsageError(`--${action} needs a name`);
    if (group && isChildGroup(group))
      throw new UsageError(`${group} has no subscriptions of its own; use the group ${getRootGroup(group)}`);
    if (!action) return list(invocation, name);
    return withCluster(invocation, async (main) => {
      const cluster = group ? main.group(group) : main;
      if (action === 'oldest') return showOldest(invocation, cluster, name!);
      if (action === 'skip') return skip(invocation, cluster, name!);
      const deleted = await deleteNamedSubscription(cluster, name!);
      return report({ name, deleted }, [deleted ? `Deleted ${name}.` : `There is no subscription ${name}.`]);
    });
  },
});

async function list(invocation: Invocation, name: string | undefined): Promise<void> {
  const all = await readGroups(invocation, listRoots, listNamedSubscriptions);
  const listed = all.filter((one) => name === undefined || one.name === name);
  const rows = listed.map((one) => [
    escapeControls(qualify(one.group, one.name)),
    one.machine,
    one.whenFull,
    formatNumber(one.consumers),
    formatNumber(one.pendingEvents),
    formatBytes(one.pendingBytes),
    one.hasOverflowed ? 'overflowed' : `${Math.round(100 * one.usedFraction)} %`,
  ]);
  invocation.report(listed, rows.length > 0 ? formatTable(COLUMNS, rows) : ['No named subscriptions.']);
}

async function showOldest({ report, timeoutMs }: Invocation, cluster: Cluster, name: string): Promise<void> {
  const event = await new ConfigurationClient(cluster, CONFIGURATION_NAME, { timeoutMs }).oldestEvent(name);
  if (!event) return report(null, [`No event waits for ${name} in this group.`]);
  const { parameters, position, timeMs, value } = event;
  const lines = [`${position}  ${new Date(timeMs).toISOString()}  ${event.name} ${parameters}`, value];
  report(event, lines.map(escapeControls));
}

async function skip(
  { options, report, timeoutMs }: Invocation,
  cluster: Cluster,
  name: string,
): Promise<void> {
  const position = options['skip'] as string;
  if (!(await skipNamedEvent(cluster, name, position, { timeoutMs })))
    throw new UsageError(`${position} is not the oldest event of ${name} in this group; see --oldest`);
  report({ name, skipped: position }, [`Skipped the event ${position} of ${name}.`]);
}
