import { useState } from 'react';
import { AuthForm } from './auth-form.js';
import { auth, hasCode } from './auth.js';

/** The page `/reset` first sends a link by mail. That link leads to `/reset#TOKEN`, which sets the password. */
export function Reset({ token, isValid }: { token: string; isValid: boolean }) {
  const [step, setStep] = useState(isValid ? 'choose' : token ? 'expired' : 'request');

  async function request({ email }: Record<string, string>) {
    setStep('request');
    await auth.requestPasswordReset({ email, redirectTo: `/${location.search}` });
    setStep('requested');
  }

  async function save({ password }: Record<string, string>) {
    try {
      await auth.resetPassword({ token, newPassword: password });
      setStep('done');
    } catch (thrown) {
      if (!hasCode(thrown, 'INVALID_TOKEN')) throw thrown;
      setStep('expired');
    }
  }

  if (step === 'done') {
    return (
      <main className="card dialog">
        <h1>Your password has changed</h1>
        <p>We have logged you out on all devices.</p>
        <a className="primary" href={`/${location.search}`}>
          Log in
        </a>
      </main>
    );
  }

  return (
    <main className="card dialog">
      <h1>Reset your password</h1>
      {step === 'expired' && <p role="alert">This link was used or has expired. Request a new one.</p>}
      {step === 'requested' && (
        <p>
          If this address has an account, we are sending it a link, at most three times an hour. If none
          arrives in a few minutes, try again.
        </p>
      )}
      {step === 'choose' ? (
        <AuthForm key="save" onSubmit={save}>
          <label>
            New password
            <input name="password" type="password" autoComplete="new-password" minLength={8} required />
          </label>
          <button className="primary">Save</button>
        </AuthForm>
      ) : (
        <AuthForm key="request" onSubmit={request}>
          <label>
            Email <input name="email" type="email" autoComplete="email" required />
          </label>
          <button className="primary">Send a link</button>
        </AuthForm>
      )}
      <a href={`/${location.search}`}>Back</a>
    </main>
  );
}
