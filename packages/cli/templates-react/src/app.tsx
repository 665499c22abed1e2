import { useCommand, useLive } from '@decoraft/react';
import type { TodosClient } from './generated/todos.client.js';

export function App({ todos }: { todos: TodosClient }) {
  const list = useLive(todos.list);
  const add = useCommand(todos.add);
  const setDone = useCommand(todos.setDone, {
    optimistic: (update, id, isDone) =>
      update(todos.live.list(), (items) =>
        items.map((item) => (item.id === id ? { ...item, isDone } : item)),
      ),
  });
  return (
    <main>
      <h1>To do</h1>
      <p role="status">The list is {list.status}. Open this page in a second window.</p>
      <form action={(form) => void add.run(form.get('title') as string)}>
        <input name="title" aria-label="Title" autoComplete="off" /> <button>Add</button>
      </form>
      <ul>
        {list.value?.map(({ id, isDone, title }) => (
          <li key={id}>
            <label>
              <input type="checkbox" checked={isDone} onChange={() => void setDone.run(id, !isDone)} />{' '}
              {title}
            </label>
          </li>
        ))}
      </ul>
      <p role="alert">{(list.error ?? add.error ?? setDone.error)?.message}</p>
    </main>
  );
}
