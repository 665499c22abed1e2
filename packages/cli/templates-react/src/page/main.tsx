import { ignoreRepeats } from '@decoraft/react';
import { connect } from 'decoraft/client';
import { StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { createAppClient } from '../generated/client.js';
import { App } from './app.js';
import { fetchInvitation, fetchLogin, fetchToken, isResetLinkValid } from './auth.js';
import { Invitation } from './invitation.js';
import { Login } from './login.js';
import { PublicTasks } from './public.js';
import { Reset } from './reset.js';
import { reloadAfterRollback } from './rollback.js';

const RETRY_MS = 2_000;
const root = createRoot(document.querySelector('#root')!);

async function openPage() {
  const address = `${location.origin.replace('http', 'ws')}/db`;
  const [, route, teamId] = location.pathname.split('/');
  if (route === 'reset') {
    localStorage['hasAccount'] = true;
    const token = location.hash.slice(1);
    return <Reset token={token} isValid={token !== '' && (await isResetLinkValid(token))} />;
  }
  if (route === 'public' && teamId) {
    const cluster = await connect([address], { token: fetchToken, allowVisitor: true });
    return <PublicTasks app={createAppClient(cluster)} teamId={teamId} />;
  }
  const login = await fetchLogin();
  if (login) localStorage['hasAccount'] = true; // `Login` then starts with the login, not with the sign-up.
  const invitationId = new URLSearchParams(location.search).get('invitation');
  if (invitationId) return <Invitation invitation={await fetchInvitation(invitationId)} user={login?.user} />;
  if (!login) return <Login />;
  const cluster = await connect([address], { token: login.token });
  // The login has ended or changed, perhaps in another tab. The hooks first drop the edits of a former user.
  cluster.on('reset', ({ reason }) => reason !== 'loggedIn' && setTimeout(() => location.reload()));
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

// A browser does not load the page again for a link that only differs after #, such as that of a reset.
addEventListener('hashchange', () => location.reload());
reloadAfterRollback();
ignoreRepeats();
await start();
