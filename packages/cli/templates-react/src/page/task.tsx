import type { EditableList, EditableRow } from '@decoraft/react';
import { type SyntheticEvent, useState } from 'react';
import type { TaskClient } from '../generated/task.client.js';
import type { TaskRow } from '../team.machine.js';

interface Props {
  list: EditableList<TaskRow>;
  row: EditableRow<TaskRow>;
  task: TaskClient;
}

export function Task({ list, row: { item, status, isRemoving, error, retry, discard }, task }: Props) {
  /** The new title, while the user edits it. */
  const [draft, setDraft] = useState<string>();
  const setDone = (isDone: boolean) => void list.change(item, { isDone }, () => task.setDone(isDone));

  function rename(event: SyntheticEvent, title: string) {
    event.preventDefault();
    setDraft(undefined);
    // If the title is refused, opens it again.
    list.change(item, { title }, () => task.rename(title)).catch(() => setDraft((typed) => typed ?? title));
  }

  if (draft !== undefined) {
    return (
      <li>
        <form onSubmit={(event) => rename(event, draft)}>
          <fieldset onKeyDown={({ key }) => key === 'Escape' && setDraft(undefined)}>
            <input
              name="newTitle"
              aria-label="New title"
              autoComplete="off"
              autoFocus
              value={draft}
              onChange={(event) => setDraft(event.target.value)}
            />
            <button className="primary">Save</button>
            <button type="button" onClick={() => setDraft(undefined)}>
              Cancel
            </button>
          </fieldset>
        </form>
      </li>
    );
  }

  return (
    <li className={status}>
      <label>
        <input
          type="checkbox"
          checked={item.isDone}
          disabled={isRemoving}
          onChange={() => setDone(!item.isDone)}
        />
        <span>{item.title}</span>
      </label>
      {status === 'pending' && <small>{isRemoving ? 'Removing…' : 'Saving…'}</small>}
      <fieldset disabled={isRemoving}>
        <button aria-label={`Edit ${item.title}`} title="Edit" onClick={() => setDraft(item.title)}>
          ✎
        </button>
        <button aria-label={`Remove ${item.title}`} onClick={() => void list.remove(item, task.remove)}>
          ×
        </button>
      </fieldset>
      {error && (
        <div role="alert">
          <small>
            {isRemoving ? 'Removal not' : 'Not'}{' '}
            {error.mayHaveHappened ? 'confirmed' : `saved: ${error.plainMessage}`}
          </small>
          <fieldset>
            {retry && <button onClick={retry}>Retry</button>}
            <button onClick={discard}>Discard</button>
          </fieldset>
        </div>
      )}
    </li>
  );
}
