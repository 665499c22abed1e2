import { DecoraftError } from 'decoraft/client';
import { DEFAULT_GROUP } from 'decoraft/internal/protocol';
import { UsageError } from '../command.js';
import { defineClusterCommand } from './cluster-command.js';
import { parseIndex } from './faults.js';
import { waitFor, withAdmin } from './members.js';

const RISK =
  'These calls, and all later ones in the log, may now have other results than their callers have received.';

export const acceptCommand = defineClusterCommand({
  description:
    'Continues with a state that differs from the acknowledged one, if no member has that any more. First ' +
    'try to start all nodes, with the version of Node.js that ran the calls. Without --force, shows the calls, ' +
    'and changes nothing.',
  define: (command) =>
    command
      .argument('<index>', 'The entry that `decoraft status` names.')
      .option('--force', 'Confirms the change.'),
  nextSteps: { NotFound: 'Check the index and --group with `decoraft status`.' },
  run: withAdmin(async (admin, invocation) => {
    const { group = DEFAULT_GROUP, options, positionals } = invocation;
    const index = parseIndex(positionals[0], 'status');
    const { nodes, view } = await admin.survey();
    const divergence = nodes.map(({ info }) => info?.divergence).find((each) => each?.index === index);
    if (!divergence || view.role === 'leader')
      throw new DecoraftError('NotFound', `group ${group} does not wait for a decision on entry ${index}`);
    if (!options['force']) {
      const silent = view.members.filter(({ id }) => !nodes.some(({ info }) => info?.id === id));
      const lines = [
        `nothing was changed; pass --force to continue although ${divergence.description}.`,
        RISK,
        'To review them later, copy the data directory of a stopped node first: accepting removes them from the log.',
        ...silent.map(
          ({ id }) => `If you can, start node ${id} instead: it may have the acknowledged state.`,
        ),
      ];
      throw new UsageError(lines.join('\n'));
    }

    await admin.acceptState(index);
    const { id } = await waitFor(
      admin,
      invocation,
      'the leader to save its state',
      ({ isSwitchSaved, role }) => role === 'leader' && isSwitchSaved,
    );
    invocation.report({ index, leader: id }, [
      `The group continues with the state of ${id}, in which ${divergence.description}.`,
      RISK,
    ]);
  }),
});
