import { useState } from 'preact/hooks';
import { hasCode } from '../../src/toolkit/base/index.js';
import { type EditableValue, toEditCall } from '../../src/toolkit/protocol/index.js';
import { Dialog } from '../components.js';
import { CHANGE_TIMEOUT_MS, type ViewProps } from '../connection.js';
import { type Loaded, settle, usePoll } from '../hooks.js';

const MAX_LINES = 16;

type Read = () => Promise<Loaded<EditableValue | undefined>>;

const indent = (json: string): string => JSON.stringify(JSON.parse(json), undefined, 2);

/** Offers to edit the value that the data browser shows. */
export function EditButton({
  cluster,
  group,
  path,
  service,
}: ViewProps & { readonly path: readonly string[] }) {
  const read: Read = () => settle(service.readValue(group.name, path));
  // The poll only decides whether there is a button. Its value may predate the last edit, so a click reads again.
  const { value: polled } = usePoll(read);
  const [opened, setOpened] = useState<Loaded<EditableValue | undefined>>({});
  const close = (): void => setOpened({});
  if (!polled?.value && !polled?.error) return null;
  return (
    <>
      <button onClick={() => void read().then(setOpened)}>Edit…</button>
      {opened.value && <EditDialog cluster={cluster} first={opened.value} read={read} onClose={close} />}
      {opened.error && (
        <Dialog title="This value cannot be edited" onClose={close}>
          <p>{opened.error.message}</p>
        </Dialog>
      )}
    </>
  );
}

interface EditDialogProps extends Pick<ViewProps, 'cluster'> {
  /** The value at the time when the dialog opened. */
  readonly first: EditableValue;
  readonly read: Read;
  readonly onClose: () => void;
}

function EditDialog({ cluster, first, onClose, read }: EditDialogProps) {
  const [text, setText] = useState(() => indent(first.json));
  // The group refuses an edit unless this is still the value. After a conflict, the dialog shows the newer one.
  const [newer, setNewer] = useState<EditableValue | undefined>(undefined);
  const seen = newer ?? first;
  const save = async (): Promise<void> => {
    try {
      await cluster.command(toEditCall(seen, text), { timeoutMs: CHANGE_TIMEOUT_MS });
    } catch (thrown) {
      const current = hasCode(thrown, 'CommandRejected') ? (await read()).value : undefined;
      if (current && current.json !== seen.json) setNewer(current);
      throw thrown;
    }
  };
  return (
    <Dialog title={`Edit ${seen.path.join(' / ')}`} onClose={onClose} action={['Save', save]}>
      {newer && (
        <>
          <p class="notice warn">The value has changed meanwhile. Save again to replace it with your text.</p>
          <pre aria-label="Current value">{indent(newer.json)}</pre>
        </>
      )}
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
        The checks in the commands of this class do not run. The edit sends no event or message, and changes
        no timer. It is logged under your ID.
      </p>
    </Dialog>
  );
}
