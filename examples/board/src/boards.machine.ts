import { cmd, qry, type SessionId, StateMachine } from 'decoraft';
import { type Card, type Column, moveCard } from './cards.js';

const MAX_CARDS = 500;
const MAX_TITLE_LENGTH = 200;

export interface Visitor {
  /** Identifies one open page. */
  readonly id: string;
  readonly name: string;
}

/** Boards with cards, and their current visitors. */
export class Boards extends StateMachine {
  /** With authentication, every user may call it. */
  static override readonly roles = ['*'];

  private readonly cards = new Map<string, readonly Card[]>();
  private readonly visitors = new Map<string, Map<SessionId, Visitor>>();

  @qry get(board: string): readonly Card[] {
    return this.cards.get(board) ?? [];
  }

  @qry present(board: string): readonly Visitor[] {
    return [...(this.visitors.get(board)?.values() ?? [])];
  }

  @cmd add(board: string, card: Card): void {
    const cards = this.get(board);
    if (card.title.length > MAX_TITLE_LENGTH)
      throw new Error(`a title may have ${MAX_TITLE_LENGTH} characters`);
    if (cards.length >= MAX_CARDS) throw new Error(`a board may have ${MAX_CARDS} cards`);
    if (cards.some(({ id }) => id === card.id)) throw new Error(`card ${card.id} already exists`);
    this.cards.set(board, [...cards, card]);
  }

  @cmd move(board: string, id: string, column: Column, before?: string): void {
    this.cards.set(board, moveCard(this.get(board), id, column, before));
  }

  @cmd remove(board: string, id: string): void {
    this.cards.set(
      board,
      this.get(board).filter((card) => card.id !== id),
    );
  }

  /** Lists the caller as a visitor until its session ends. */
  @cmd join(board: string, visitor: Visitor): void {
    const visitors = this.visitors.get(board) ?? new Map<SessionId, Visitor>();
    this.visitors.set(board, visitors.set(this.context.session!, visitor));
  }

  override sessionEnded(session: SessionId): void {
    for (const [board, visitors] of this.visitors) {
      visitors.delete(session);
      if (visitors.size === 0) this.visitors.delete(board);
    }
  }
}
