/**
 * The users at or near a limit, for operators. The checks of commands report them, so the cost does not depend on the
 * number of users. The list is not part of the replicated state: after a restart, a user returns to it with its next
 * command that adds something.
 */
import type { LimitName } from '../../base/index.js';
import type { Holding } from '../entry/shortage.js';

const NEAR_FRACTION = 0.8;
/** Above this number, a new warning replaces the oldest. */
const MAX_WARNINGS = 100;
/** The life of a warning about holdings. A refused user may not try again before an operator looks. */
const HOLDING_MS = 24 * 3_600_000;
/** The life of any other warning, whose cause cannot be checked again. */
const REFUSAL_MS = 15 * 60_000;

/** How much of one limit a user holds, and the most that it may hold. */
export interface Standing {
  readonly held: number;
  readonly ceiling: number;
}

export interface QuotaWarning {
  /** Whether the user's last attempt was above the limit. */
  readonly isReached: boolean;
  /** Names the user, the limit and the next step. */
  readonly message: string;
}

type Note = { readonly user: string; readonly endMs: number } & (
  | { readonly kind: 'refusal'; readonly quota: LimitName }
  | { readonly kind: 'holding'; readonly quota: Holding; readonly ceiling: number; readonly refused: number }
);

type GetUsed = (user: string, holding: Holding) => number;

const toKey = (user: string, quota: LimitName): string => `${quota} ${user}`;

export class QuotaWarnings {
  readonly #getUsed: GetUsed;
  /** The oldest first. */
  readonly #notes = new Map<string, Note>();

  constructor(getUsed: GetUsed) {
    this.#getUsed = getUsed;
  }

  /** Receives the attempt of a user to add to a holding. */
  noteClaim(user: string, quota: Holding, claim: Standing & { readonly added: number }, nowMs: number): void {
    const { added, ceiling, held } = claim;
    const refused = held + added > ceiling ? added : 0;
    if (held + added >= NEAR_FRACTION * ceiling)
      this.#add({ kind: 'holding', user, quota, ceiling, refused, endMs: nowMs + HOLDING_MS });
    else if (this.#notes.size > 0) this.#notes.delete(toKey(user, quota));
  }

  noteRefusal(user: string, quota: LimitName, nowMs: number): void {
    this.#add({ kind: 'refusal', user, quota, endMs: nowMs + REFUSAL_MS });
  }

  /** Returns the warnings that still apply, those of refused users first. */
  list(nowMs: number): readonly QuotaWarning[] {
    const warnings: QuotaWarning[] = [];
    for (const [key, note] of this.#notes) {
      const warning = nowMs < note.endMs ? this.#review(note) : undefined;
      if (warning) warnings.push(warning);
      else this.#notes.delete(key);
    }
    return warnings.toSorted((left, right) => Number(right.isReached) - Number(left.isReached));
  }

  #add(note: Note): void {
    const key = toKey(note.user, note.quota);
    this.#notes.delete(key);
    this.#notes.set(key, note);
    if (this.#notes.size <= MAX_WARNINGS) return;
    const [oldest = key] = this.#notes.keys();
    this.#notes.delete(oldest);
  }

  #review(note: Note): QuotaWarning | undefined {
    const { quota } = note;
    const user = JSON.stringify(note.user);
    if (note.kind === 'refusal')
      return { isReached: true, message: `${user} was refused at its limit of ${quota}; see the runbook` };
    const held = this.#getUsed(note.user, note.quota);
    const isReached = held + note.refused > note.ceiling;
    if (!isReached && held < NEAR_FRACTION * note.ceiling) return undefined;
    const amounts = `${held} of ${Math.floor(note.ceiling)} ${quota}`;
    const problem = `${user} is ${isReached ? 'at' : 'near'} its limit, with ${amounts}`;
    return { isReached, message: `${problem}; raise its quota, or give the nodes more room` };
  }
}
