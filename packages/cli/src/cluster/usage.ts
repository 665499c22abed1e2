import { CONFIGURATION_NAME, ConfigurationClient } from 'decoraft/client';
import { formatNumber, formatTable } from '../output.js';
import { defineClusterCommand, withCluster } from './cluster-command.js';
import { listGroups } from './groups.js';

const COLUMNS = [
  ['entities', 'ENTITIES'],
  ['storedBytes', 'STORED BYTES'],
  ['machineBytes', 'MACHINE BYTES'],
  ['keyBytes', 'KEY BYTES'],
  ['timers', 'TIMERS'],
  ['messages', 'MESSAGES'],
] as const;

export const usageCommand = defineClusterCommand({
  description: 'Lists the users that store the most in each group. With the ID of one, shows what it stores.',
  define: (command) => command.argument('[principal]'),
  async run(invocation) {
    const { positionals, report, terminal, timeoutMs } = invocation;
    const groups = await listGroups(invocation);
    const records = await withCluster(invocation, async (main) => {
      const all = [];
      for (const group of groups) {
        const configuration = new ConfigurationClient(main.group(group), CONFIGURATION_NAME, { timeoutMs });
        const { isComplete, users } = await configuration.usage(positionals[0]);
        if (!isComplete) terminal.printError(`${group} has too many users to compare all; name a principal.`);
        all.push(...users.map((user) => ({ group, ...user })));
      }
      return all;
    });
    const rows = records.map((record) => [
      record.principal,
      record.group,
      ...COLUMNS.map(([name]) => formatNumber(record[name])),
    ]);
    const numbers = COLUMNS.map(([, title]) => ({ title, align: 'right' as const }));
    const table = formatTable([{ title: 'PRINCIPAL' }, { title: 'GROUP' }, ...numbers], rows);
    return report(records, rows.length > 0 ? table : ['No user stores anything.']);
  },
});
