import { type AccessRule, cmd, qry, type SessionId, StateMachine } from 'decoraft';
import { type Card, type Column, moveCard } from './cards.js';

const MAX_CARDS = 500;
const MAX_GUESTS = 50;
const MAX_TEXT_LENGTH = 200;

/** The board of one user, who may share it with guests. Its key is the ID of that user. */
export class Board extends StateMachine {
  static override readonly access: AccessRule<Board> = (caller, owner, board) =>
    caller.id === owner || board.guests.has(caller.id);

  private cards: readonly Card[] = [];
  private guests = new Set<string>();
  /** The session of each user who has the board open. */
  private readonly visitors = new Map<string, SessionId>();

  @qry list(): readonly Card[] {
    return this.cards;
  }

  @qry invited(): readonly string[] {
    return [...this.guests];
  }

  @qry present(): readonly string[] {
    return [...this.visitors.keys()];
  }

  @cmd add(card: Card): void {
    checkLengths(card.id, card.title);
    if (this.cards.length >= MAX_CARDS) throw new Error(`a board may have ${MAX_CARDS} cards`);
    if (this.cards.some(({ id }) => id === card.id)) throw new Error(`card ${card.id} already exists`);
    this.cards = [...this.cards, card];
  }

  @cmd move(id: string, column: Column, before?: string): void {
    this.cards = moveCard(this.cards, id, column, before);
  }

  @cmd remove(id: string): void {
    this.cards = this.cards.filter((card) => card.id !== id);
  }

  /** Replaces the guests. A former guest loses access at once, also in an open page. */
  @cmd share(guests: readonly string[]): void {
    if (this.context.principal.id !== this.key) throw new Error(`only ${this.key} may share this board`);
    if (guests.length > MAX_GUESTS) throw new Error(`a board may have ${MAX_GUESTS} guests`);
    checkLengths(...guests);
    for (const former of this.guests) if (!guests.includes(former)) this.visitors.delete(former);
    this.guests = new Set(guests);
  }

  /** Lists the caller as a visitor until its session ends. */
  @cmd join(): void {
    this.visitors.set(this.context.principal.id, this.context.session!);
  }

  override sessionEnded(ended: SessionId): void {
    for (const [user, session] of this.visitors) if (session === ended) this.visitors.delete(user);
  }
}

/** Users can send anything, so every text that they store has a limit. */
function checkLengths(...texts: readonly string[]): void {
  if (texts.some((text) => text.length > MAX_TEXT_LENGTH))
    throw new Error(`a title or ID may have ${MAX_TEXT_LENGTH} characters`);
}
