/** The seam for the quotas of users. A user is a principal that the leader has logged with quotas. */
import { DecoraftError, type LoggedPrincipal } from '../../../base/index.js';
import type { CommandPosition } from '../calls/running-command.js';

/** The things that count for a user while the group keeps them. */
export type Holding = 'entities' | 'storedBytes' | 'timers' | 'messages';

/** The runs in each lane between two turns of a user. A change needs a new `SEMANTICS_VERSION`. */
export const RUNS_PER_TURN = 32;

/** Timers and messages are `calls`. `sessionEnded()` has its own lane, or endless calls would keep locks. */
export type Lane = 'calls' | 'releases';

export interface Users {
  /** Whether deferred work of the principal may run now. Otherwise it must wait for the user's turn. */
  mayRun(principal: LoggedPrincipal | undefined, lane: Lane): boolean;
  /** Stops the timers and messages of a user until its turn. */
  hold(user: LoggedPrincipal): void;
  /** Runs a timer, a message or `sessionEnded()` at the expense of the principal that has caused it. */
  runDeferred<Result>(principal: LoggedPrincipal | undefined, lane: Lane, work: () => Result): Result;
  /** Names the principal that pays for the time from now on. Has no influence on the state. */
  bill(principal: LoggedPrincipal | undefined): void;
  /** Returns the part of its quota that the principal would fill with `added` more: 1 is full. */
  getFraction(principal: LoggedPrincipal | undefined, holding: Holding, added: number): number;
  /** @throws QuotaError If the command may not add this much. */
  assertRoom(command: CommandPosition, holding: Holding, added: number): void;
}

export class QuotaError extends DecoraftError {
  constructor(user: string, quota: Holding, limit: number) {
    const advice = `release some, or raise quotas.${quota} in startNode`;
    const message = `${JSON.stringify(user)} would exceed its quota of ${limit} ${quota}; ${advice}`;
    super('Overloaded', message, { data: { quota } });
  }
}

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
