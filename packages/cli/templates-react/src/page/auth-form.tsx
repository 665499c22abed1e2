import { useForm } from '@decoraft/react';
import type { ReactNode } from 'react';
import { getMessage } from './auth.js';

interface Props {
  /** Receives the text of each input by its name. */
  onSubmit: (fields: Record<string, string>) => Promise<unknown>;
  children: ReactNode;
}

/** A form that calls Better Auth. After a failure, it shows the reason, and keeps the input. */
export function AuthForm({ onSubmit, children }: Props) {
  const { submit, isPending, error } = useForm(onSubmit);

  return (
    <form onSubmit={submit} aria-busy={isPending}>
      <fieldset>{children}</fieldset>
      {error && <p role="alert">{getMessage(error)}</p>}
    </form>
  );
}
