import { connect, DecoraftError } from 'decoraft/client';
import { StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { App } from './app.js';
import { createAppClient } from './generated/client.js';
import { getUser, Login } from './login.js';
import { peers } from './peers.js';

const addresses: string[] = import.meta.env['VITE_NODES']?.split(',') ?? Object.values(peers);

async function open() {
  const user = getUser();
  if (!user) return <Login />;
  const cluster = await connect(addresses, { token: user.token, onSessionExpired: 'renew' });
  return <App user={user.id} todos={createAppClient(cluster).todos.get(user.id)} />;
}

const page = await open().catch((error) => <Login error={DecoraftError.from(error).plainMessage} />);
createRoot(document.querySelector('#root')!).render(<StrictMode>{page}</StrictMode>);
