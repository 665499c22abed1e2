import { cmd, qry, StateMachine } from 'decoraft';

export interface Card {
  readonly id: string;
  readonly title: string;
  readonly column: 'To do' | 'Doing' | 'Done';
}

/** Takes a structured argument, for the forms of the console. */
export class Board extends StateMachine {
  static override readonly access = 'owner';

  private readonly cards: Card[] = [];

  @qry list(): readonly Card[] {
    return this.cards;
  }

  @cmd add(card: Card): void {
    this.cards.push(card);
  }
}
