import { connect } from 'decoraft/client';
import { StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { App } from './app.js';
import { BoardClient } from './generated/board.client.js';
import { peers } from './peers.js';

const root = createRoot(document.querySelector('#root')!);
const search = new URLSearchParams(location.search);
const user = search.get('user') || 'ada';
const owner = search.get('board') || user;
// Only the dev server has this route. In production, your backend responds with the signed-in user's token.
const token = async (): Promise<string> =>
  (await fetch(`/@decoraft/token/${encodeURIComponent(user)}`)).text();

try {
  const cluster = await connect(Object.values(peers), {
    token,
    connectTimeoutMs: 60_000,
    onSessionExpired: 'renew',
  });
  // Changes wait for a minute while the page is offline.
  const boards = BoardClient.entities(cluster, 'boards', { timeoutMs: 60_000 });
  // Without this, the visitor stays listed until the session expires.
  addEventListener('pagehide', ({ persisted }) => void (persisted || cluster.close()));
  root.render(
    <StrictMode>
      <App cluster={cluster} board={boards.get(owner)} owner={owner} user={user} />
    </StrictMode>,
  );
} catch (error) {
  root.render(<p role="alert">{String(error)}</p>);
}
