import { useState } from 'react';
import { AuthForm } from './auth-form.js';
import { auth } from './auth.js';

/** The page `/reset` first sends a link by mail. That link leads to `/reset#TOKEN`, which sets the password. */
export function Reset() {
  const token = location.hash.slice(1);
  return (
    <main className="card dialog">
      <h1>Reset your password</h1>
      {token ? <NewPassword token={token} /> : <RequestLink />}
      <a href="/">Back</a>
    </main>
  );
}

function RequestLink() {
  const [isSent, setIsSent] = useState(false);

  async function request({ email }: Record<string, string>) {
    await auth.requestPasswordReset({ email });
    setIsSent(true);
  }

  if (isSent) return <p>If this address has an account, we have sent it a link.</p>;
  return (
    <AuthForm onSubmit={request}>
      <label>
        Email <input name="email" type="email" autoComplete="email" required />
      </label>
      <button className="primary">Send a link</button>
    </AuthForm>
  );
}

function NewPassword({ token }: { token: string }) {
  async function save({ password }: Record<string, string>) {
    await auth.resetPassword({ token, newPassword: password });
    location.replace('/?login');
  }

  return (
    <AuthForm onSubmit={save}>
      <label>
        New password{' '}
        <input name="password" type="password" autoComplete="new-password" minLength={8} required />
      </label>
      <button className="primary">Save</button>
    </AuthForm>
  );
}
