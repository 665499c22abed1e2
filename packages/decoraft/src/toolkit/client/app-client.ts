import { type CallOptions, mergeCallOptions } from './connection/options.js';

/** The base of the generated `AppClient`, which has a client for each class that states its name. */
export interface CombinedClients {
  /** Returns the same clients with different call options, such as `actAs`. Omitted options are unchanged. */
  with(options: CallOptions): this;
}

type Factories<App> = {
  readonly [Name in Exclude<keyof App, keyof CombinedClients>]: (options: CallOptions) => App[Name];
};

/**
 * Implements the generated `createAppClient`. Creates each client at its first use, so that a backend can afford to
 * call `with` for each request. Later uses return the same object, as the hooks of React require.
 */
export function combineClients<App extends CombinedClients>(
  options: CallOptions,
  factories: Factories<App>,
): App {
  const app = { with: (more: CallOptions) => combineClients(mergeCallOptions(options, more), factories) };
  for (const [name, create] of Object.entries<(options: CallOptions) => unknown>(factories)) {
    let client: unknown;
    Object.defineProperty(app, name, { enumerable: true, get: () => (client ??= create(options)) });
  }
  return app as unknown as App;
}
