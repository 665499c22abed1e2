/** The things that count towards the quotas of a user: a principal that the leader has logged with quotas. */
import type { LoggedPrincipal } from '../../../base/index.js';

/** The things that count for a user while the group keeps them. */
export type Holding = 'entities' | 'storedBytes' | 'timers' | 'messages';

/** The holdings of one user in some entities. */
export type Usage = Record<Exclude<Holding, 'messages'>, number>;

/** The runs of each kind of deferred work between two turns of a user. A change needs a new `SEMANTICS_VERSION`. */
export const RUNS_PER_TURN = 32;

/** Returns the ID of a user; `undefined` for a principal without quotas. */
export const getUser = (principal: LoggedPrincipal | undefined): string | undefined =>
  principal?.quotas && principal.id;

/** A timer or message. */
interface DeferredCall {
  readonly args: Uint8Array;
  readonly principal?: LoggedPrincipal | undefined;
}

/** A call counts once more for each KiB of its arguments. */
export const weighCall = ({ args }: DeferredCall): number => 1 + (args.length >> 10);

/** The weight of some timers or messages, by user. */
export class CallsByUser {
  readonly #weights = new Map<string, number>();

  get(user: string): number {
    return this.#weights.get(user) ?? 0;
  }

  count(call: DeferredCall, change: 1 | -1): void {
    const user = getUser(call.principal);
    if (user === undefined) return;
    const weight = this.get(user) + change * weighCall(call);
    if (weight > 0) this.#weights.set(user, weight);
    else this.#weights.delete(user);
  }
}
