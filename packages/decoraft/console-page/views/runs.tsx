/** Changes all runs of a workflow that match a filter, after a dry run. */
import { useEffect, useRef, useState } from 'preact/hooks';
import {
  CONSEQUENCES,
  describeReport,
  type RunChange,
  RunControl,
  type RunFilter,
} from '../../src/features/workflows/dashboard/run-control.js';
import { Dialog } from '../components.js';
import { CHANGE_TIMEOUT_MS, type ViewProps } from '../connection.js';
import { settle } from '../hooks.js';

type Props = Pick<ViewProps, 'cluster'> & { readonly machine: string };

const ACTIONS: Readonly<Record<string, string>> = {
  upgrade: 'Each run moves to the active release, if that code replays its journal.',
  pause: 'The code and the service calls stop. Replies and signals are still recorded.',
  resume: 'Each run continues with the code that it has.',
  cancel: CONSEQUENCES.cancel,
  abort: CONSEQUENCES.abort,
  terminate: CONSEQUENCES.terminate,
};
const INITIAL = { action: 'upgrade', state: 'paused', release: '', prefix: '', reason: '' };

export function ChangeRunsButton(props: Props) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button onClick={() => setOpen(true)}>Change runs…</button>
      {isOpen && <ChangeRunsDialog {...props} onClose={() => setOpen(false)} />}
    </>
  );
}

function ChangeRunsDialog({ cluster, machine, onClose }: Props & { readonly onClose: () => void }) {
  const [form, setForm] = useState(INITIAL);
  const [phase, setPhase] = useState<'editing' | 'working' | 'checked'>('editing');
  const [lines, setLines] = useState<readonly string[]>([]);
  const isClosed = useRef(false);
  useEffect(() => () => void (isClosed.current = true), []);

  const changeAll = async (change: RunChange): Promise<void> => {
    const { prefix, reason, release, state } = form;
    const filter = { prefix, reason, state, release: release === '' ? undefined : Number(release) };
    const control = new RunControl(cluster, machine, CHANGE_TIMEOUT_MS);
    for await (const report of control.changeAll(filter as RunFilter, change)) {
      if (isClosed.current) return;
      setLines(describeReport(report, change));
    }
  };
  const start = async (isDryRun: boolean): Promise<void> => {
    setPhase('working');
    setLines([]);
    const { error } = await settle(changeAll({ action: form.action as RunChange['action'], isDryRun }));
    if (error) setLines((shown) => [...shown, error.message]);
    setPhase(isDryRun && !error ? 'checked' : 'editing');
  };
  const bind = (name: keyof typeof form) => ({
    value: form[name],
    disabled: phase === 'working',
    onInput(event: { currentTarget: { value: string } }) {
      setForm({ ...form, [name]: event.currentTarget.value });
      setPhase('editing');
    },
  });
  return (
    <Dialog title={`Change runs of ${machine}`} onClose={onClose}>
      <label>
        Action
        <select {...bind('action')}>
          {Object.keys(ACTIONS).map((action) => (
            <option>{action}</option>
          ))}
        </select>
      </label>
      <p class="muted">{ACTIONS[form.action]}</p>
      <label>
        State
        <select {...bind('state')}>
          <option>paused</option>
          <option>running</option>
          <option value="open">paused or running</option>
        </select>
      </label>
      <label>
        On release
        <input inputMode="numeric" placeholder="any" {...bind('release')} />
      </label>
      <label>
        ID starts with
        <input {...bind('prefix')} />
      </label>
      <label>
        Reason contains
        <input {...bind('reason')} />
      </label>
      <div class="toolbar">
        <button disabled={phase === 'working'} onClick={() => void start(true)}>
          Dry run
        </button>
        <button class="primary" disabled={phase !== 'checked'} onClick={() => void start(false)}>
          Apply
        </button>
      </div>
      {phase === 'working' && <p class="muted">Working… Closing this dialog stops the work.</p>}
      {lines.length > 0 && <pre tabIndex={0}>{lines.join('\n')}</pre>}
    </Dialog>
  );
}
