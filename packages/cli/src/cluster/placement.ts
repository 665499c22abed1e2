import { DecoraftError } from 'decoraft/client';
import { openPlacement } from 'decoraft/features/placement';
import { sleep, systemClock } from 'decoraft/internal/base';
import { type PlacementOverview, selectGroups } from 'decoraft/internal/features/placement';
import { formatCount } from '../output.js';
import { defineClusterCommand } from './cluster-command.js';
import { withAdmin } from './members.js';

const POLL_MS = 500;
const NAMED_GROUPS = 10;
export const NEXT_STEPS = { Unimplemented: 'Start all nodes with the option `groups` or `placement`.' };

export const drainCommand = defineClusterCommand({
  description:
    'Moves all placed groups and the vote in `main` off a node, and returns when it is empty. Fails if no group ' +
    'leaves it within the timeout; the cluster then continues by itself.',
  define: (command) => command.argument('<id>').option('--undo', 'Let the node receive groups again.'),
  nextSteps: NEXT_STEPS,
  run: withAdmin(async (admin, { options, positionals: [id = ''], report, terminal, timeoutMs }) => {
    const isUndone = options['undo'] === true;
    await openPlacement(admin).setDraining(id, !isUndone);
    if (isUndone) return report({ undrained: id }, [`${id} receives groups again.`]);
    for (let last = { what: '', sinceMs: 0 }; ; await sleep(systemClock, POLL_MS)) {
      const overview = await openPlacement(admin).overview();
      const { replicas = 0, votesInMain } = overview.nodes.find((node) => node.id === id) ?? {};
      if (replicas === 0 && !votesInMain) break;
      const what = `${replicas > 0 ? formatCount(replicas, 'group') : 'the vote in main'} to leave ${id}`;
      if (what !== last.what) {
        terminal.printError(`Waiting for ${what}.`);
        last = { what, sinceMs: systemClock.monotonicMs() };
      } else if (systemClock.monotonicMs() - last.sinceMs >= timeoutMs) {
        throw new DecoraftError(
          'DeadlineExceeded',
          `timed out waiting for ${what}${describeRemaining(overview, id)}; the node keeps draining`,
        );
      }
    }
    report({ drained: id }, [
      `${id} is empty. To take it out for good, run \`decoraft member remove ${id}\` and stop it.`,
    ]);
  }),
});

/** Names the groups that are still on a node, as the end of a sentence. */
function describeRemaining({ groups }: PlacementOverview, id: string): string {
  const remaining = groups.filter(({ leaving, nodes }) => nodes.includes(id) || leaving.includes(id));
  if (remaining.length === 0) return '';
  const names = selectGroups(remaining, NAMED_GROUPS).map(({ leader, name }) =>
    leader ? name : `${name} (no leader)`,
  );
  const list = `: ${names.join(', ')}${remaining.length > names.length ? ', …' : ''}`;
  if (remaining.every(({ leader }) => leader)) return list;
  return `${list}; a group without a leader cannot move: start a majority of its nodes, or declare it in the option groups again`;
}
