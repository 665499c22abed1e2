import type { LiveQuery } from 'decoraft/client';

/** The live queries of a client, with the types of its ordinary ones. */
export type LiveQueries<Client, Name extends keyof Client> = {
  readonly [Query in Name]: Client[Query] extends (...args: infer Args) => Promise<infer Value>
    ? (...args: Args) => LiveQuery<Value>
    : never;
};

/**
 * Copies the queries of a generated client to its typed client. They must stay the same functions, because
 * the React hooks find a live query through them.
 */
export function adoptQueries<Calls extends { readonly live: object }>(
  client: object,
  calls: Calls,
  names: readonly (keyof Calls)[],
): void {
  Object.assign(client, Object.fromEntries(names.map((name) => [name, calls[name]])), { live: calls.live });
}
