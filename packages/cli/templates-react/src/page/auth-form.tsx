import type { BetterFetchError } from 'better-auth/client';
import { type ReactNode, type SyntheticEvent, useState } from 'react';

interface Props {
  /** Receives the text of each input by its name. */
  onSubmit: (fields: Record<string, string>) => Promise<unknown>;
  children: ReactNode;
}

/** A form that calls Better Auth. After a failure, it shows the reason, and keeps the input. */
export function AuthForm({ onSubmit, children }: Props) {
  const [isPending, setIsPending] = useState(false);
  const [message, setMessage] = useState('');

  async function submit(event: SyntheticEvent<HTMLFormElement>) {
    event.preventDefault();
    const form = event.currentTarget;
    setIsPending(true);
    setMessage('');
    try {
      await onSubmit(Object.fromEntries(new FormData(form)) as Record<string, string>);
      form.reset();
    } catch (thrown) {
      const reason = (thrown as BetterFetchError).error?.message;
      setMessage(reason ?? 'The request failed. Please try again.');
    }
    setIsPending(false);
  }

  return (
    <form onSubmit={(event) => void submit(event)}>
      <fieldset disabled={isPending}>{children}</fieldset>
      {message && <p role="alert">{message}</p>}
    </form>
  );
}
