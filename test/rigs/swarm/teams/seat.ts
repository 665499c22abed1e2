import { check } from '../feature.js';

/** Each role has the rights of the earlier ones. */
export const ROLES = ['none', 'member', 'owner'] as const;
export type Role = (typeof ROLES)[number];

export const includes = (role: Role, needed: Role): boolean => ROLES.indexOf(role) >= ROLES.indexOf(needed);

/** The times are those of the world, at which the backend has received a response. `Infinity` until then. */
export interface Change {
  readonly role: Role;
  committedMs: number;
  confirmedMs: number;
}

/** The changes of one user in one team, in the order of their commits. It checks her calls against them. */
export class Seat {
  /** The key of her copy. */
  readonly key: string;
  /** The start of her latest call, and of her latest call that was allowed or denied. */
  triedMs = -Infinity;
  answeredMs = -Infinity;
  readonly #limitMs: number;
  readonly #changes: Change[] = [{ role: 'none', committedMs: 0, confirmedMs: 0 }];

  /** @param limitMs The time after which an unconfirmed change must hold. */
  constructor(
    readonly team: string,
    readonly user: string,
    limitMs: number,
  ) {
    this.key = `${team}/${user}`;
    this.#limitMs = limitMs;
  }

  get latest(): Change {
    return this.#changes.at(-1)!;
  }

  /** Call it before the write, which may take effect at any time from then on. */
  begin(role: Role): Change {
    this.#changes.push({ role, committedMs: Infinity, confirmedMs: Infinity });
    return this.latest;
  }

  isOverdue({ committedMs }: Change, atMs: number): boolean {
    return atMs > committedMs + this.#limitMs;
  }

  /** Throws unless she may have had the role during a call that has just succeeded. */
  checkAllowed(needed: Role, startMs: number): void {
    const mayHave = (changes: readonly Change[]) => changes.some(({ role }) => includes(role, needed));
    const confirmed = this.#listSince(({ confirmedMs }) => confirmedMs < startMs);
    const finding = this.#describe(`has acted as ${needed}`, startMs, confirmed);
    check(mayHave(confirmed), 'confirmed-removals-hold', finding);
    const overdue = this.#listSince((change) => this.isOverdue(change, startMs));
    check(mayHave(overdue), 'removals-hold-in-ten-seconds', finding);
  }

  /** Throws unless she may have lacked the role during a call that was just denied. */
  checkDenied(needed: Role, startMs: number): void {
    const confirmed = this.#listSince(({ confirmedMs }) => confirmedMs < startMs);
    const mayLack = confirmed.some(({ role }) => !includes(role, needed));
    check(mayLack, 'members-keep-access', this.#describe(`was denied as ${needed}`, startMs, confirmed));
  }

  /** Returns the latest change that must hold, and all later ones. */
  #listSince(mustHold: (change: Change) => boolean): readonly Change[] {
    return this.#changes.slice(Math.max(0, this.#changes.findLastIndex(mustHold)));
  }

  #describe(outcome: string, startMs: number, changes: readonly Change[]): string {
    return `${this.key} ${outcome} in a call from ${startMs} ms, after ${JSON.stringify(changes)}`;
  }
}
