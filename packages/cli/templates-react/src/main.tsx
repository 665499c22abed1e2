import { connect, DecoraftError } from 'decoraft/client';
import { StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { App } from './app.js';
import { TodosClient } from './generated/todos.client.js';
import { peers } from './peers.js';

const root = createRoot(document.querySelector('#root')!);

try {
  const cluster = await connect(Object.values(peers), { onSessionExpired: 'renew' });
  root.render(
    <StrictMode>
      <App todos={new TodosClient(cluster, 'todos')} />
    </StrictMode>,
  );
} catch (error) {
  root.render(<p role="alert">{DecoraftError.from(error).plainMessage}</p>);
}
