import { useCommand, useLive } from '@decoraft/react';
import { type SyntheticEvent, useState } from 'react';
import type { TodosClient } from './generated/todos.client.js';
import { signOut } from './login.js';
import type { Todo } from './todos.machine.js';

const STATUS = { loading: 'Loading', live: 'Live', stale: 'Reconnecting', failed: 'Failed' };

export function App({ todos, user }: { todos: TodosClient; user: string }) {
  // Renders again whenever any window changes the list.
  const { error, status, value: items } = useLive(todos.list);
  return (
    <>
      <header>
        <h1>To do</h1>
        <span role="status" className={status}>
          {STATUS[status]}
        </span>
      </header>
      <section>
        <NewItem todos={todos} />
        {error && <p role="alert">{error.plainMessage}</p>}
        {items?.length === 0 && <p className="note">Nothing to do yet.</p>}
        <ul>
          {items?.map((item) => (
            <Item key={item.id} todos={todos} item={item} />
          ))}
        </ul>
      </section>
      <p className="note">
        Sign in as {user} in a second window: both stay in sync. The backend is{' '}
        <code>src/todos.machine.ts</code>. <button onClick={signOut}>Sign out</button>
      </p>
    </>
  );
}

function NewItem({ todos }: { todos: TodosClient }) {
  const [title, setTitle] = useState('');
  const add = useCommand(todos.add);
  function submit(event: SyntheticEvent) {
    event.preventDefault();
    setTitle('');
    // If the command fails, restores the text, unless there is a new one.
    add.run(title).catch(() => setTitle((typed) => typed || title));
  }
  return (
    <>
      <form onSubmit={submit}>
        <input
          aria-label="Title"
          placeholder="What needs to be done?"
          value={title}
          onChange={(event) => setTitle(event.target.value)}
        />
        <button>Add</button>
      </form>
      {add.error && <p role="alert">{add.error.plainMessage}</p>}
    </>
  );
}

function Item({ todos, item: { id, isDone, title } }: { todos: TodosClient; item: Todo }) {
  const remove = useCommand(todos.remove);
  const setDone = useCommand(todos.setDone, {
    // Shows the change at once. If the command fails, the list of the cluster returns.
    optimistic: (update, _id, isChecked) =>
      update(todos.live.list(), (items) =>
        items.map((item) => (item.id === id ? { ...item, isDone: isChecked } : item)),
      ),
  });
  const error = setDone.error ?? remove.error;
  return (
    <li>
      <label>
        <input type="checkbox" checked={isDone} onChange={() => void setDone.run(id, !isDone)} />
        <span>{title}</span>
      </label>
      <button aria-label={`Remove ${title}`} onClick={() => void remove.run(id)}>
        ×
      </button>
      {error && <p role="alert">{error.plainMessage}</p>}
    </li>
  );
}
