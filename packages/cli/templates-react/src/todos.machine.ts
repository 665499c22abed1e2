import { cmd, qry, StateMachine } from 'decoraft';

export interface Todo {
  id: number;
  title: string;
  isDone: boolean;
}

/** A shared list. Every node holds an identical copy of its fields. */
export class Todos extends StateMachine {
  /** Every user with a token may read and change the list. Name roles here to allow fewer. */
  static override readonly roles = ['*'];

  private readonly items = new Map<number, Todo>();
  private lastId = 0;

  /** Adds an item and returns its ID. */
  @cmd add(title: string): number {
    // The page shows this message: it is `error.plainMessage` in the client.
    if (title.trim() === '') throw new Error('Enter a title first.');
    const id = ++this.lastId;
    this.items.set(id, { id, title, isDone: false });
    return id;
  }

  @cmd setDone(id: number, isDone: boolean): void {
    const item = this.items.get(id);
    if (item) item.isDone = isDone;
  }

  @cmd remove(id: number): void {
    this.items.delete(id);
  }

  @qry list(): Todo[] {
    return [...this.items.values()];
  }
}
