import { cmd, qry, type SessionId, StateMachine } from 'decoraft';
import { type Card, type Column, moveCard } from './cards.js';

const MAX_CARDS = 500;
const MAX_TITLE_LENGTH = 200;

export interface Visitor {
  /** Identifies one open page. */
  readonly id: string;
  readonly name: string;
}

/** One board with its cards and current visitors. Its key is the name of the board. */
export class Board extends StateMachine {
  /** With authentication, every user may call it. */
  static override readonly roles = ['*'];

  private cards: readonly Card[] = [];
  private readonly visitors = new Map<SessionId, Visitor>();

  @qry list(): readonly Card[] {
    return this.cards;
  }

  @qry present(): readonly Visitor[] {
    return [...this.visitors.values()];
  }

  @cmd add(card: Card): void {
    if (card.title.length > MAX_TITLE_LENGTH)
      throw new Error(`a title may have ${MAX_TITLE_LENGTH} characters`);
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

  /** Lists the caller as a visitor until its session ends. */
  @cmd join(visitor: Visitor): void {
    this.visitors.set(this.context.session!, visitor);
  }

  override sessionEnded(session: SessionId): void {
    this.visitors.delete(session);
    if (this.visitors.size === 0 && this.cards.length === 0) this.destroy();
  }
}
