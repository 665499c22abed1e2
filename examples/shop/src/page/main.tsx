import { DecoraftError } from 'decoraft/client';
import { StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { App } from './app.js';
import { getUser, Login } from './login.js';
import { openShop } from './shop.js';

async function open() {
  const user = getUser();
  if (!user) return <Login />;
  const shop = await openShop(user.id);
  // Without this, the user stays online until the session expires.
  addEventListener('pagehide', ({ persisted }) => void (persisted || shop.cluster.close()));
  return <App shop={shop} isStaff={user.role === 'Staff'} />;
}

const page = await open().catch((error) => <Login error={DecoraftError.from(error).plainMessage} />);
createRoot(document.querySelector('#root')!).render(<StrictMode>{page}</StrictMode>);
