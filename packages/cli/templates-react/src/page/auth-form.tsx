import { useAction } from '@decoraft/react';
import type { ReactNode, SyntheticEvent } from 'react';
import { getMessage } from './auth.js';

interface Props {
  /** Receives the text of each input by its name. */
  onSubmit: (fields: Record<string, string>) => Promise<unknown>;
  children: ReactNode;
}

/** A form that calls Better Auth. After a failure, it shows the reason, and keeps the input. */
export function AuthForm({ onSubmit, children }: Props) {
  const { run, isPending, error } = useAction(async (event: SyntheticEvent<HTMLFormElement>) => {
    event.preventDefault();
    const form = event.currentTarget;
    await onSubmit(Object.fromEntries(new FormData(form)) as Record<string, string>);
    form.reset();
  });

  return (
    <form onSubmit={(event) => void run(event)}>
      <fieldset disabled={isPending}>{children}</fieldset>
      {error && <p role="alert">{getMessage(error)}</p>}
    </form>
  );
}
