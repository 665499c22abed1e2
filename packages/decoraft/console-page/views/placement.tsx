import { PlacementServiceClient } from '../../src/features/placement/generated/placement-service.client.js';
import {
  describeMove,
  type NodeOverview,
  PLACEMENT_NAME,
  selectGroups,
} from '../../src/features/placement/records.js';
import { describeShare } from '../../src/features/placement/splits.js';
import { Badge, formatNumber, Placeholder, Table } from '../components.js';
import type { ViewProps } from '../connection.js';
import { usePoll } from '../hooks.js';

const SHOWN_GROUPS = 100;
/** Each call measures the files of all groups. */
const POLL_MS = 2_000;

function renderState({ isDraining, isUp }: NodeOverview) {
  if (!isUp) return <Badge tone="bad">unreachable</Badge>;
  return isDraining ? <Badge tone="warn">draining</Badge> : <Badge tone="good">up</Badge>;
}

/** Which placed group runs where, in the whole cluster. */
export function Placement({ cluster }: Pick<ViewProps, 'cluster'>) {
  const overview = usePoll(() => new PlacementServiceClient(cluster, PLACEMENT_NAME).overview(), [], POLL_MS);
  if (!overview.value) return <Placeholder source={overview} />;
  const { groups, nodes } = overview.value;
  const shareOfMain = describeShare(groups, 'main');
  return (
    <>
      <section>
        <h2>Nodes</h2>
        <Table
          rows={nodes}
          getKey={({ id }) => id}
          columns={[
            ['Node', 'lead', ({ id }) => <b>{id}</b>],
            ['State', 'medium bare end', renderState],
            ['Zone', 'grow', ({ zone }) => zone],
            ['Replicas', 'number medium', ({ replicas }) => formatNumber(replicas)],
            ['Leaders', 'number', ({ leaders }) => formatNumber(leaders)],
          ]}
        >
          This node has not joined the cluster yet.
        </Table>
      </section>
      <section>
        <h2>
          Placed groups{' '}
          {groups.length > SHOWN_GROUPS && (
            <Badge>{`${SHOWN_GROUPS} of ${formatNumber(groups.length)}`}</Badge>
          )}
        </h2>
        <Table
          rows={selectGroups(groups, SHOWN_GROUPS)}
          getKey={({ name }) => name}
          columns={[
            ['Group', 'lead', ({ name }) => <b>{name}</b>],
            ['Leader', 'medium bare end', ({ leader }) => leader || <Badge tone="bad">none</Badge>],
            ['Nodes', 'medium', (group) => group.nodes.toSorted().join(' ')],
            ['Move', 'grow', describeMove],
            ['Keys', 'medium', ({ name }) => describeShare(groups, name)],
            ['Disk, KiB', 'number medium', ({ diskBytes }) => formatNumber(Math.round(diskBytes / 1_024))],
            ['Commands/s', 'number medium', (group) => formatNumber(Math.round(group.commandsPerSecond))],
          ]}
        >
          There are none yet. Declare one in the option <code>groups</code>, or run{' '}
          <code>decoraft group split main</code>.
        </Table>
        {shareOfMain && <p>{`main is split, and holds ${shareOfMain} of its keys itself.`}</p>}
      </section>
    </>
  );
}
