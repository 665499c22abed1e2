import { connect } from 'decoraft/client';
import { StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { App } from './app.js';
import { BoardClient } from './generated/board.client.js';
import { peers } from './peers.js';

const root = createRoot(document.querySelector('#root')!);
const search = new URLSearchParams(location.search);
const title = search.get('board') || 'Sprint 12';
const id = crypto.randomUUID();
const visitor = { id, name: search.get('name') ?? `Guest ${id.slice(0, 3)}` };

try {
  const cluster = await connect(Object.values(peers), {
    connectTimeoutMs: 60_000,
    onSessionExpired: 'renew',
  });
  // Changes wait for a minute while the page is offline.
  const boards = BoardClient.entities(cluster, 'boards', { timeoutMs: 60_000 });
  // Without this, the visitor stays listed until the session expires.
  addEventListener('pagehide', ({ persisted }) => void (persisted || cluster.close()));
  root.render(
    <StrictMode>
      <App cluster={cluster} board={boards.get(title)} title={title} visitor={visitor} />
    </StrictMode>,
  );
} catch (error) {
  root.render(<p role="alert">{String(error)}</p>);
}
