import type { Routes } from './names.js';

/** Options of a client process, as JSON. */
export interface ClientsOptions {
  readonly seed: number;
  readonly addresses: readonly string[];
  readonly clients: readonly {
    readonly name: string;
    readonly routes: Routes;
    readonly sessionTimeoutMs: number;
  }[];
  readonly keys: readonly [string, ...string[]];
  /** File for the history at the end: one operation per line, as JSON. */
  readonly historyPath: string;
}

export type ToClients =
  /** Start no new calls; complete those in flight. */
  | { readonly kind: 'finish' }
  /** All faults have ended: each client sends one more command, which must succeed in time. */
  | { readonly kind: 'settle'; readonly timeoutMs: number }
  /**
   * Wait until every subscription has received these versions, but no longer than the time limit. Then write
   * the history and exit.
   */
  | {
      readonly kind: 'drain';
      readonly versions: Readonly<Record<string, number>>;
      readonly timeoutMs: number;
    };

export type FromClients =
  | { readonly kind: 'connected' }
  | { readonly kind: 'finished' }
  | { readonly kind: 'settled'; readonly failures: readonly string[] }
  | { readonly kind: 'written' };
