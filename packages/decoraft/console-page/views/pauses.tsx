import { useState } from 'preact/hooks';
import type { GroupRecord, TimerList } from '../../src/console/records.js';
import { Badge, Dialog, Table } from '../components.js';
import { CHANGE_TIMEOUT_MS, type ViewProps } from '../connection.js';
import { toLink } from '../links.js';

type Machine = TimerList['machines'][number];

interface Props extends Pick<ViewProps, 'cluster' | 'service'> {
  readonly machines: readonly Machine[];
}

export function listPauseProblems({ name, pausedMachines }: GroupRecord) {
  if (pausedMachines.length === 0) return [];
  const message = `The timers, messages and runs of ${pausedMachines.join(', ')} wait.`;
  return [{ tone: 'warn', source: 'Paused', subject: name, message, link: toLink('timers', name) } as const];
}

const getVerb = ({ isPaused }: Machine): string => (isPaused ? 'Resume' : 'Pause');

const renderState = ({ isPaused }: Machine) =>
  isPaused ? <Badge tone="warn">paused</Badge> : <Badge tone="good">running</Badge>;

/** Pauses and resumes the background work of each machine. */
export function Pauses({ cluster, machines, service }: Props) {
  const [selected, select] = useState<Machine | undefined>(undefined);
  const toggle = ({ isPaused, name }: Machine): Promise<void> =>
    service.with({ timeoutMs: CHANGE_TIMEOUT_MS }).setPaused(cluster.groupName, name, !isPaused);
  const renderButton = (machine: Machine) => (
    <button aria-label={`${getVerb(machine)} ${machine.name}`} onClick={() => select(machine)}>
      {getVerb(machine)}…
    </button>
  );
  return (
    <>
      <Table
        class="flexible"
        rows={machines}
        getKey={({ name }) => name}
        columns={[
          ['Machine', 'text lead name', ({ name }) => name],
          ['Timers, messages and runs', 'fit bare', renderState],
          ['Actions', 'fit buttons bare', renderButton],
        ]}
      >
        This group has no machines.
      </Table>
      {selected && (
        <Dialog
          title={`${getVerb(selected)} ${selected.name}?`}
          onClose={() => select(undefined)}
          action={[getVerb(selected), () => toggle(selected)]}
        >
          <p>
            {selected.isPaused
              ? 'Its overdue timers fire, its messages run, and its runs call their services.'
              : 'Its timers, messages and runs wait until you resume them. Clients can still call it.'}
          </p>
        </Dialog>
      )}
    </>
  );
}
