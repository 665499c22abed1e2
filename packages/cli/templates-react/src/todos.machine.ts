import { cmd, qry, StateMachine } from 'decoraft';

export interface Todo {
  id: number;
  title: string;
  isDone: boolean;
}

/** The list of one user. Every node holds an identical copy of its fields. */
export class Todos extends StateMachine {
  /** The name under which nodes store the lists, and clients find them. */
  static readonly entities = 'todos';

  /** Each list has the ID of a user as its key, and only that user may read and change it. */
  static override readonly access = 'owner';

  private readonly items = new Map<number, Todo>();
  private lastId = 0;

  /** Adds an item and returns its ID. */
  @cmd add(title: string): number {
    // The page shows this message: it is `error.plainMessage` in the client.
    if (title.trim() === '') throw new Error('Enter a title first.');
    // Users can send anything, so limit all that they store.
    if (title.length > 200) throw new Error('A title may have 200 characters.');
    if (this.items.size >= 500) throw new Error('The list is full. Remove an item first.');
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
