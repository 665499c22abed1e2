/** The users of `vite.config.ts`. The nodes take roles from the token, not from this list. */
const USERS = [
  { id: 'ada', role: 'Customer' },
  { id: 'grace', role: 'Customer' },
  { id: 'sam', role: 'Staff' },
];

export const getUser = () => USERS.find(({ id }) => id === sessionStorage.getItem('user'));

function signIn(id: string) {
  sessionStorage.setItem('user', id);
  location.reload();
}

export function signOut() {
  sessionStorage.clear();
  location.assign('/');
}

export function Login({ error }: { error?: string }) {
  return (
    <main className="login">
      <p className="brand">Encore</p>
      <h1>Live music, seventy seats.</h1>
      <p className="muted">Choose an account. Each tab can have its own.</p>
      {USERS.map(({ id, role }) => (
        <button key={id} className="panel row" name={id} onClick={() => signIn(id)}>
          <span className="avatar">{id[0]}</span>
          <b className="name grow">{id}</b>
          <small>{role}</small>
        </button>
      ))}
      {error && <p role="alert">{error}</p>}
    </main>
  );
}
