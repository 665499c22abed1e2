import { clearErrors } from '@decoraft/react';
import { useState } from 'react';
import { AuthForm } from './auth-form.js';
import { auth, type InvitationLink } from './auth.js';

export function Login({ invitation }: { invitation?: InvitationLink }) {
  const [isNew, setIsNew] = useState(!localStorage['hasAccount']);

  async function logIn({ name, email, password }: Record<string, string>) {
    if (isNew) await auth.signUp.email({ name, email, password });
    else await auth.signIn.email({ email, password });
    location.reload();
  }

  function switchForm() {
    clearErrors();
    setIsNew(!isNew);
  }

  return (
    <main className="card dialog">
      <h1>{isNew ? 'Create your account' : 'Welcome back'}</h1>
      {invitation && (
        <p>
          You are invited to the team <strong>{invitation.teamName}</strong>, as{' '}
          <strong>{invitation.email}</strong>.
        </p>
      )}
      <AuthForm onSubmit={logIn}>
        {isNew && (
          <label>
            Name <input name="name" autoComplete="name" maxLength={60} required />
          </label>
        )}
        <label>
          Email{' '}
          <input name="email" type="email" autoComplete="email" defaultValue={invitation?.email} required />
        </label>
        <label>
          Password
          <input
            name="password"
            type="password"
            autoComplete={isNew ? 'new-password' : 'current-password'}
            minLength={8}
            required
          />
        </label>
        <button className="primary">{isNew ? 'Sign up' : 'Log in'}</button>
      </AuthForm>
      <button onClick={switchForm}>{isNew ? 'I have an account' : 'I need an account'}</button>
      {!isNew && <a href={`/reset${location.search}`}>I forgot my password</a>}
    </main>
  );
}
