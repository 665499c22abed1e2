import { type OptimisticUpdate, useCommand, useLiveList } from '@decoraft/react';
import { type SyntheticEvent, useState } from 'react';
import { type Filter, FILTERS, matches } from '../filter.js';
import type { AppClient } from '../generated/client.js';
import type { TaskRow } from '../team.machine.js';

const PAGE = { limit: 50 };
const STATUS = { loading: 'Loading', live: 'Live', stale: 'Reconnecting', failed: 'Failed' };

export function Tasks({ app, teamId, teamName }: { app: AppClient; teamId: string; teamName: string }) {
  const [filter, setFilter] = useState<Filter>('all');
  const [draft, setDraft] = useState('');
  const team = app.teams.get(teamId);
  // Renders again whenever any member changes the list.
  const list = useLiveList(team.tasks, filter, PAGE);

  /** Shows a change at once. When its command has succeeded or failed, the real list replaces it. */
  function preview(update: OptimisticUpdate, change: (rows: TaskRow[]) => TaskRow[]) {
    update(team.live.tasks(filter, PAGE), (page) => ({
      ...page,
      items: change(page.items).filter((row) => matches(row, filter)),
    }));
  }

  const create = useCommand((key: string, title: string) => app.tasks.get(key).create(title), {
    optimistic: (update, key, title) => preview(update, (rows) => [{ key, title, isDone: false }, ...rows]),
  });
  const setDone = useCommand((key: string, isDone: boolean) => app.tasks.get(key).setDone(isDone), {
    optimistic: (update, key, isDone) =>
      preview(update, (rows) => rows.map((row) => (row.key === key ? { ...row, isDone } : row))),
  });
  const remove = useCommand((key: string) => app.tasks.get(key).remove(), {
    optimistic: (update, key) => preview(update, (rows) => rows.filter((row) => row.key !== key)),
  });
  const error = list.error ?? create.error ?? setDone.error ?? remove.error;

  function submit(event: SyntheticEvent) {
    event.preventDefault();
    setDraft('');
    // If the command fails, restores the text, unless there is a new one.
    create.run(`${teamId}/${crypto.randomUUID()}`, draft).catch(() => setDraft((typed) => typed || draft));
  }

  return (
    <section className="card">
      <header>
        <h1>{teamName}</h1>
        <span role="status" className={list.status}>
          {STATUS[list.status]}
        </span>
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
          <button className="primary">Add</button>
        </fieldset>
        {error && <p role="alert">{error.plainMessage}</p>}
      </form>
      <div className="filters">
        {FILTERS.map((name) => (
          <button key={name} aria-pressed={name === filter} onClick={() => setFilter(name)}>
            {name}
          </button>
        ))}
      </div>
      <ul>
        {list.items.map(({ key, title, isDone }) => (
          <li key={key}>
            <label>
              <input type="checkbox" checked={isDone} onChange={() => void setDone.run(key, !isDone)} />
              <span>{title}</span>
            </label>
            <button aria-label={`Remove ${title}`} onClick={() => void remove.run(key)}>
              ×
            </button>
          </li>
        ))}
      </ul>
      {list.status === 'live' && list.items.length === 0 && <p className="note">No tasks here.</p>}
      {list.hasMore && (
        <button disabled={list.isLoadingMore} onClick={list.loadMore}>
          Show more
        </button>
      )}
    </section>
  );
}
