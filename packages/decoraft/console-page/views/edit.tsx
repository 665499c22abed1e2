import { useState } from 'preact/hooks';
import { type EditableValue, toEditCall } from '../../src/toolkit/protocol/index.js';
import { Dialog } from '../components.js';
import { CHANGE_TIMEOUT_MS, type ViewProps } from '../connection.js';
import { type Loaded, settle, usePoll } from '../hooks.js';

const MAX_LINES = 16;

/** Offers to edit the value that the data browser shows. */
export function EditButton({
  cluster,
  group,
  path,
  service,
}: ViewProps & { readonly path: readonly string[] }) {
  const { value: current } = usePoll(() => settle(service.readValue(group.name, path)));
  // The dialog keeps the value that it was opened with, so that the group can refuse the edit after a change.
  const [seen, setSeen] = useState<Loaded<EditableValue | undefined>>({});
  const close = (): void => setSeen({});
  if (!current?.value && !current?.error) return null;
  return (
    <>
      <button onClick={() => setSeen(current)}>Edit…</button>
      {seen.value && <EditDialog cluster={cluster} seen={seen.value} onClose={close} />}
      {seen.error && (
        <Dialog title="This value cannot be edited" onClose={close}>
          <p>{seen.error.message}</p>
        </Dialog>
      )}
    </>
  );
}

interface EditDialogProps extends Pick<ViewProps, 'cluster'> {
  readonly seen: EditableValue;
  readonly onClose: () => void;
}

function EditDialog({ cluster, onClose, seen }: EditDialogProps) {
  const [text, setText] = useState(() => JSON.stringify(JSON.parse(seen.json), undefined, 2));
  const save = async (): Promise<void> => {
    await cluster.command(toEditCall(seen, text), { timeoutMs: CHANGE_TIMEOUT_MS });
  };
  return (
    <Dialog title={`Edit ${seen.path.join(' / ')}`} onClose={onClose} action={['Save', save]}>
      <p>
        JSON of the type <code>{seen.type}</code>
      </p>
      <textarea
        aria-label="New value"
        rows={Math.min(MAX_LINES, text.split('\n').length)}
        spellcheck={false}
        value={text}
        onInput={(event) => setText(event.currentTarget.value)}
      />
      <p class="muted">
        The edit is logged under your ID. It sends no event or message, and changes no timer.
      </p>
    </Dialog>
  );
}
