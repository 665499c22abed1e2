import { useLiveList } from '@decoraft/react';
import type { AppClient } from '../generated/client.js';
import { ListStatus } from './tasks.js';

/** The page `/public/TEAM`, which needs no login. */
export function PublicTasks({ app, teamId }: { app: AppClient; teamId: string }) {
  const { items, status, error, hasMore, loadMore } = useLiveList(app.teams.get(teamId).publicTasks, {
    limit: 50,
  });
  if (error) return <p className="note">{error.plainMessage}</p>;
  return (
    <main className="card dialog">
      <header>
        <h1>Tasks</h1>
        <ListStatus status={status} />
      </header>
      <ul>
        {items.map(({ key, title, isDone }) => (
          <li key={key}>{isDone ? <s>{title}</s> : title}</li>
        ))}
      </ul>
      {hasMore && <button onClick={loadMore}>Show more</button>}
    </main>
  );
}
