import { connect } from 'decoraft/client';
import { StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { createAppClient } from '../generated/client.js';
import { App } from './app.js';
import { auth, fetchToken } from './auth.js';
import { Login } from './login.js';

const RETRY_MS = 2_000;
const root = createRoot(document.querySelector('#root')!);

async function openPage() {
  const login = await auth.getSession();
  if (!login) return <Login />;
  const address = `${location.origin.replace('http', 'ws')}/db`;
  const cluster = await connect([address], { token: fetchToken });
  // The login has ended or changed, perhaps in another tab.
  cluster.on('reset', () => location.reload());
  return <App app={createAppClient(cluster)} user={login.user} />;
}

async function start() {
  try {
    root.render(<StrictMode>{await openPage()}</StrictMode>);
  } catch (error) {
    console.warn(error);
    root.render(<p className="note">Waiting for the server…</p>);
    setTimeout(() => void start(), RETRY_MS);
  }
}

await start();
