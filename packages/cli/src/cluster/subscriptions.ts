import { deleteNamedSubscription, listNamedSubscriptions } from 'decoraft/client';
import { getRootGroup, isChildGroup } from 'decoraft/internal/protocol';
import { UsageError } from '../command.js';
import { escapeControls, formatBytes, formatNumber, formatTable } from '../output.js';
import { defineClusterCommand, withCluster } from './cluster-command.js';

const COLUMNS = [
  ...['NAME', 'MACHINE', 'WHEN FULL'].map((title) => ({ title })),
  ...['CONSUMERS', 'PENDING', 'SIZE', 'USED'].map((title) => ({ title, align: 'right' as const })),
];

export const subscriptionsCommand = defineClusterCommand({
  description: 'Lists the named subscriptions, with the events that wait for their consumers.',
  define: (command) =>
    command.argument('[name]').option('--delete', 'Delete the subscription, with its pending events.'),
  run(invocation) {
    const { group, options, positionals, report } = invocation;
    const [name] = positionals;
    if (options['delete'] && name === undefined) throw new UsageError('--delete needs a name');
    if (group && isChildGroup(group))
      throw new UsageError(`${group} has no subscriptions of its own; use the group ${getRootGroup(group)}`);
    return withCluster(invocation, async (main) => {
      const cluster = group ? main.group(group) : main;
      if (options['delete']) {
        const deleted = await deleteNamedSubscription(cluster, name!);
        return report({ name, deleted }, [
          deleted ? `Deleted ${name}.` : `There is no subscription ${name}.`,
        ]);
      }
      const all = await listNamedSubscriptions(cluster);
      const listed = all.filter((one) => name === undefined || one.name === name);
      const rows = listed.map((one) => [
        escapeControls(one.name),
        one.machine,
        one.whenFull,
        formatNumber(one.consumers),
        formatNumber(one.pendingEvents),
        formatBytes(one.pendingBytes),
        one.hasOverflowed ? 'overflowed' : `${Math.round(100 * one.usedFraction)} %`,
      ]);
      return report(listed, rows.length > 0 ? formatTable(COLUMNS, rows) : ['No named subscriptions.']);
    });
  },
});
