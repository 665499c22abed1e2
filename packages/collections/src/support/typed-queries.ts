import type { LiveQuery } from 'decoraft/client';

/** The live queries of a client, with the types of its ordinary ones. */
export type LiveQueries<Client, Name extends keyof Client> = {
  readonly [Query in Name]: Client[Query] extends (...args: infer Args) => Promise<infer Value>
    ? (...args: Args) => LiveQuery<Value>
    : never;
};

type Method = (...args: never[]) => unknown;

/**
 * Copies the queries of a generated client to its typed client.
 *
 * @param checks For some queries, a function that throws for invalid arguments. It also precedes the live query.
 */
export function adoptQueries<Calls extends { readonly live: object }>(
  client: object,
  calls: Calls,
  names: readonly (keyof Calls)[],
  checks: { readonly [Name in keyof Calls]?: Method } = {},
): void {
  const live = { ...calls.live } as Record<keyof Calls, Method>;
  Object.assign(client, Object.fromEntries(names.map((name) => [name, calls[name]])), { live });
  for (const name of names) {
    const check = checks[name];
    if (!check) continue;
    const query = addCheck(check, calls[name] as Method);
    const rejectingQuery = async (...args: never[]): Promise<unknown> => query(...args);
    live[name] = addCheck(check, live[name]);
    // `getLiveQuery`, and so each React hook, finds the live twin of a query through these two properties.
    Object.assign(client, { [name]: Object.assign(rejectingQuery, { client, operation: name }) });
  }
}

function addCheck(check: Method, query: Method): Method {
  return (...args) => {
    check(...args);
    return query(...args);
  };
}
