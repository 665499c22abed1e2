import type { EditableList, EditableRow } from '@decoraft/react';
import { type SyntheticEvent, useState } from 'react';
import type { TaskClient } from '../generated/task.client.js';
import type { TaskRow } from '../team.machine.js';

interface Props {
  list: EditableList<TaskRow>;
  row: EditableRow<TaskRow>;
  task: TaskClient;
}

export function Task({ list, row: { item, status, isRemoving, error, retry, discard, draft }, task }: Props) {
  // When the editor closes, its focus returns to the button that has opened it.
  const [wasEdited, setWasEdited] = useState(false);
  const setDone = (isDone: boolean) => void list.change(item, { isDone }, () => task.setDone(isDone));

  function rename(event: SyntheticEvent) {
    event.preventDefault();
    draft?.save(({ title }, seen) => task.rename(title, seen.title));
  }

  if (draft) {
    return (
      <li>
        <form onSubmit={rename} onFocus={() => setWasEdited(true)}>
          <fieldset onKeyDown={({ key }) => key === 'Escape' && draft.cancel()}>
            <input
              name="newTitle"
              aria-label="New title"
              autoComplete="off"
              // A late refusal must not take the focus from another input.
              autoFocus={!draft.error || !document.activeElement?.matches('input')}
              value={draft.value.title}
              onChange={(event) => draft.set({ title: event.target.value })}
            />
            <button className="primary">Save</button>
            <button type="button" onClick={draft.cancel}>
              Cancel
            </button>
          </fieldset>
          {draft.error && <p role="alert">{draft.error.plainMessage}</p>}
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
      {/* A click on these buttons leaves the focus where the user was typing. */}
      <fieldset disabled={isRemoving} onMouseDown={(event) => event.preventDefault()}>
        <button aria-label={`Edit ${item.title}`} autoFocus={wasEdited} onClick={() => list.edit(item)}>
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
