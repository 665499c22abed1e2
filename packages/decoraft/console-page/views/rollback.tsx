import { useState } from 'preact/hooks';
import type { RollbackStep } from '../../src/toolkit/protocol/index.js';
import { Dialog } from '../components.js';
import { openAdmin, type ViewProps } from '../connection.js';
import { usePoll } from '../hooks.js';

interface RollbackProps extends Pick<ViewProps, 'cluster'> {
  readonly isUndo: boolean;
}

/** Switches the applications of the group's last deployment back, or forward again. */
export function RollbackButton(props: RollbackProps) {
  const [isOpen, setIsOpen] = useState(false);
  return (
    <>
      <button onClick={() => setIsOpen(true)}>{props.isUndo ? 'Undo rollback…' : 'Roll back…'}</button>
      {isOpen && <RollbackDialog {...props} onClose={() => setIsOpen(false)} />}
    </>
  );
}

function RollbackDialog({ cluster, isUndo, onClose }: RollbackProps & { readonly onClose: () => void }) {
  const { groupName } = cluster;
  const to = isUndo ? 'newest' : undefined;
  const { error, value: steps } = usePoll(
    () => openAdmin(cluster, groupName).rollBack({ to, isDryRun: true }),
    [],
  );
  const isDue = steps?.some((step) => step.from !== step.to);
  const isPossible = isDue && steps?.every(({ refusal }) => refusal === undefined);
  const confirm = async (): Promise<void> => {
    await openAdmin(cluster, groupName).rollBack({ to });
  };
  return (
    <Dialog
      title={isUndo ? `Undo the rollback of ${groupName}?` : `Roll ${groupName} back?`}
      onClose={onClose}
      {...(isPossible && { action: [isUndo ? 'Undo' : 'Roll back', confirm] })}
    >
      {error && <p class="bad">{error.message}</p>}
      {steps?.length === 0 && <p>No application has another release to switch to.</p>}
      {steps?.map(renderStep)}
      {isPossible && <p>Stored data, services and other groups stay as they are.</p>}
    </Dialog>
  );
}

function renderStep({ application, from, isCancellation, notes, refusal, to }: RollbackStep) {
  if (refusal !== undefined) return <p class="bad">{refusal}</p>;
  if (isCancellation && from !== to)
    return (
      <p>
        <code>{application}</code> cancels its switch to release {from}, and keeps release {to}.
      </p>
    );
  return (
    <p>
      <code>{application}</code> {from === to ? 'already runs' : `switches from release ${from} to`} release{' '}
      {to}. {notes.map((note) => `${note}. `)}
    </p>
  );
}
