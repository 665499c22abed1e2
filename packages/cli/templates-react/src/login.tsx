/** Users sign in with a token, which each tab keeps. Replace this file when you have a login provider. */
import { decodeJwt } from 'jose';

/** Returns the signed-in user. The nodes verify the token. */
export function getUser() {
  const token = sessionStorage.getItem('token');
  return token ? { id: decodeJwt(token).sub!, token } : undefined;
}

function signIn(token: string) {
  sessionStorage.setItem('token', token.trim());
  location.reload();
}

export function signOut() {
  sessionStorage.removeItem('token');
  location.reload();
}

export function Login({ error }: { error?: string }) {
  return (
    <>
      <header>
        <h1>Sign in</h1>
      </header>
      <section>
        {import.meta.env.DEV && <DevUsers />}
        <form action={(form) => signIn(form.get('token') as string)}>
          <input name="token" type="password" aria-label="Token" placeholder="Your token" required />
          <button>Sign in</button>
        </form>
        {error && <p role="alert">{error}</p>}
      </section>
    </>
  );
}

/** Only the dev server has tokens for these users: see `vite.config.ts`. */
async function signInAs(id: string) {
  signIn(await (await fetch(`/@decoraft/token/${id}`)).text());
}

function DevUsers() {
  return (
    <form className="users">
      <button formAction={() => signInAs('ada')}>Try it as Ada</button>
      <button formAction={() => signInAs('grace')}>Try it as Grace</button>
    </form>
  );
}
