import { useEditableList, useLeaveWarning } from '@decoraft/react';
import { type SyntheticEvent, useState } from 'react';
import { type Filter, FILTERS } from '../filter.js';
import type { AppClient } from '../generated/client.js';
import { Task } from './task.js';

const STATUS = { loading: 'Loading', live: 'Live', stale: 'Reconnecting', failed: 'Failed' };

export function Tasks({ app, teamId, teamName }: { app: AppClient; teamId: string; teamName: string }) {
  const [filter, setFilter] = useState<Filter>('all');
  const [draft, setDraft] = useState('');
  const [refused, setRefused] = useState('');
  useLeaveWarning(draft !== '');
  // Renders again whenever any member changes the list. Its rows also have this user's unsaved edits.
  const list = useEditableList(app.teams.get(teamId).tasks, [filter, { limit: 50 }], {
    getKey: ({ key }) => key,
    isIdempotent: true, // Each command of `Task` may run twice.
  });

  function submit(event: SyntheticEvent) {
    event.preventDefault();
    setDraft('');
    setRefused('');
    if (filter === 'done') setFilter('all'); // That filter would hide the new task.
    // A retry has the same key, so it cannot create a second task.
    const key = `${teamId}/${crypto.randomUUID()}`;
    list
      .add({ key, title: draft, isDone: false }, () => app.tasks.get(key).create(draft))
      .catch(() => {
        // Restores the refused text. If the user has typed a new one, the page shows it below.
        setDraft((typed) => typed || draft);
        setRefused(draft);
      });
  }

  return (
    <section className="card">
      <header>
        <h1>{teamName}</h1>
        <ListStatus status={list.status} />
      </header>
      <form onSubmit={submit}>
        <fieldset>
          <input
            name="title"
            aria-label="Title"
            placeholder="What needs to be done?"
            autoComplete="off"
            value={draft}
            onChange={(event) => setDraft(event.target.value)}
          />
          <button className="primary" onMouseDown={(event) => event.preventDefault()}>
            Add
          </button>
        </fieldset>
      </form>
      {list.error && <p role="alert">{list.error.plainMessage}</p>}
      {list.error && refused && refused !== draft && <small>Not added: {refused}</small>}
      <div className="filters">
        {FILTERS.map((name) => (
          <button key={name} aria-pressed={name === filter} onClick={() => setFilter(name)}>
            {name}
          </button>
        ))}
      </div>
      <ul>
        {list.rows.map((row) => (
          <Task key={row.item.key} list={list} row={row} task={app.tasks.get(row.item.key)} />
        ))}
      </ul>
      {list.status === 'live' && list.rows.length === 0 && <p className="note">No tasks here.</p>}
      {list.hasMore && (
        <button disabled={list.isLoadingMore} onClick={list.loadMore}>
          Show more
        </button>
      )}
    </section>
  );
}

export function ListStatus({ status }: { status: keyof typeof STATUS }) {
  return (
    <span role="status" className={status}>
      {STATUS[status]}
    </span>
  );
}
