import { cmd, qry, StateMachine } from 'decoraft';

export class Board extends StateMachine {
  cards: { id: number; title: string }[] = [];
  files = new Map<string, Uint8Array>();
  titles = new Map<number, string>();
  pinned = '';

  @cmd fill(count: number): void {
    for (let id = 0; id < count; id++) {
      this.cards.push({ id, title: `card ${id}` });
      this.titles.set(id, `card ${id}`);
    }
  }

  @cmd pinByScan(title: string): void {
    this.pinned = `position ${this.cards.findIndex((card) => card.title === title)}`;
  }

  @cmd pinByKey(id: number, file: Uint8Array): void {
    this.pinned = this.titles.get(id)!;
    this.files.set(this.pinned, file);
  }

  @qry countWithoutProof(): number {
    return this.cards.filter((card) => Reflect.has(card, 'id')).length;
  }

  @qry show(): string {
    return [this.pinned, this.titles.get(7), this.cards.find((card) => card.id === 7)?.title].join();
  }
}
