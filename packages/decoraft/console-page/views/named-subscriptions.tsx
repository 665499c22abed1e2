import { useState } from 'preact/hooks';
import {
  deleteNamedSubscription,
  type NamedSubscriptionRecord,
  type OldestEventRecord,
  skipNamedEvent,
} from '../../src/toolkit/client/index.js';
import { formatDuration } from '../../src/toolkit/dashboard/index.js';
import { CONFIGURATION_NAME, ConfigurationClient } from '../../src/toolkit/service/client.js';
import { Badge, Dialog, formatNumber, Table } from '../components.js';
import type { ViewProps } from '../connection.js';
import { useLive, usePoll } from '../hooks.js';

function renderState({ acknowledged, consumers, hasOverflowed, usedFraction }: NamedSubscriptionRecord) {
  if (hasOverflowed) return <Badge tone="bad">lost events{acknowledged && ` after ${acknowledged}`}</Badge>;
  const text = consumers === 0 ? 'no consumer' : `${consumers} consumer${consumers === 1 ? '' : 's'}`;
  if (usedFraction <= 0.5) return <Badge tone={consumers === 0 ? 'warn' : 'good'}>{text}</Badge>;
  return (
    <Badge tone={usedFraction < 1 ? 'warn' : 'bad'}>
      {text}, {Math.round(100 * usedFraction)} % full
    </Badge>
  );
}

const renderName = ({ events, machine, name }: NamedSubscriptionRecord) => (
  <>
    <b>{name}</b>{' '}
    <code class="muted">
      {machine}.{events.map((event) => event.name).join(', ')}
    </code>
  </>
);

const renderAge = ({ oldestTimeMs }: NamedSubscriptionRecord) =>
  oldestTimeMs === undefined ? '–' : formatDuration(Math.max(0, Date.now() - oldestTimeMs));

function SkipDialog({
  cluster,
  name,
  onClose,
}: Pick<ViewProps, 'cluster'> & { name: string; onClose: () => void }) {
  const configuration = new ConfigurationClient(cluster, CONFIGURATION_NAME);
  // Keeps the first event, so that the operator confirms the one that they have read.
  const { error, value: event } = usePoll<OldestEventRecord | undefined>(
    async (shown) => shown ?? configuration.oldestEvent(name),
  );
  const skip = async (): Promise<void> => {
    if (!event || !(await skipNamedEvent(cluster, name, event.position)))
      throw new Error('the event no longer waits; nothing was skipped');
  };
  return (
    <Dialog title={`Skip the oldest event of ${name}?`} isFinal onClose={onClose} action={['Skip', skip]}>
      <pre>
        {event
          ? `${event.position}\n${event.name} ${event.parameters}\n${event.value}`
          : (error?.message ?? 'No event yet.')}
      </pre>
      <p>The consumer continues after this event, and never receives it again.</p>
    </Dialog>
  );
}

/** Shows nothing in a group without named subscriptions. */
export function NamedSubscriptions({ cluster }: Pick<ViewProps, 'cluster'>) {
  const { value } = useLive(new ConfigurationClient(cluster, CONFIGURATION_NAME).live.namedSubscriptions());
  const [deleting, setDeleting] = useState('');
  const [skipping, setSkipping] = useState('');
  return (
    <>
      {Boolean(value?.length) && (
        <Table
          rows={value}
          getKey={({ name }) => name}
          columns={[
            ['Named subscription', 'lead', renderName],
            ['State', 'bare end', renderState],
            ['Events', 'number stacked', ({ pendingEvents }) => formatNumber(pendingEvents)],
            ['Bytes', 'number stacked', ({ pendingBytes }) => formatNumber(pendingBytes)],
            ['Oldest', 'number stacked', renderAge],
            [
              'Oldest event',
              'medium bare',
              ({ name, pendingEvents }) => (
                <button disabled={pendingEvents === 0} onClick={() => setSkipping(name)}>
                  Skip…
                </button>
              ),
            ],
            [
              'Action',
              'medium bare',
              ({ name }) => <button onClick={() => setDeleting(name)}>Delete…</button>,
            ],
          ]}
        />
      )}
      {skipping && <SkipDialog cluster={cluster} name={skipping} onClose={() => setSkipping('')} />}
      {deleting && (
        <Dialog
          title={`Delete the subscription ${deleting}?`}
          isFinal
          onClose={() => setDeleting('')}
          action={['Delete', async () => void (await deleteNamedSubscription(cluster, deleting))]}
        >
          <p>Its unacknowledged events are lost, and its consumers end. One that starts creates it again.</p>
        </Dialog>
      )}
    </>
  );
}
