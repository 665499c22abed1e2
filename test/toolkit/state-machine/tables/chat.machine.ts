import {
  type AccessRule,
  cmd,
  index,
  type KeyRange,
  type PageRequest,
  qry,
  StateMachine,
  table,
  type TableIndexRange,
} from 'decoraft';

export interface Message {
  author: string;
  text: string;
}

export class Chat extends StateMachine {
  private next = 0;
  private messages = table<number, Message, 'author'>({ indexes: { author: (m) => m.author } });

  @cmd post(message: Message): void {
    this.messages.set(this.next++, message);
  }

  @qry page(after: number) {
    return this.messages.range({ after, limit: 50 });
  }

  @qry by(author: string) {
    return this.messages.index('author').range({ equals: author, limit: 50 });
  }
}

export type Json = string | number | boolean | null | Json[] | { [key: string]: Json };

/** A list of notes that a test can change anywhere. */
export class Board extends StateMachine {
  private notes = table<number, { topic: string; data: Json }, 'topic'>({
    indexes: { topic: ({ topic }) => topic },
  });
  private isLocked = false;

  @cmd put(places: number[], topic: string, data: Json): void {
    for (const place of places) this.notes.set(place, { topic, data });
  }

  @cmd remove(places: number[]): void {
    for (const place of places) this.notes.delete(place);
  }

  @cmd lock(isLocked: boolean): void {
    this.isLocked = isLocked;
  }

  @qry list(reverse: boolean, page: PageRequest) {
    if (this.isLocked) throw new Error('the board is locked');
    return this.notes.page({ ...page, reverse });
  }

  @qry without(topic: string, page: PageRequest) {
    const rows = this.notes.page(page);
    return { ...rows, items: rows.items.filter(({ value }) => value.topic !== topic) };
  }

  /** A mistake: it drops `through`. */
  @qry unbounded(page: PageRequest) {
    return this.notes.page({ after: page.after, limit: page.limit });
  }

  @qry about(topic: string, page: PageRequest) {
    return this.notes.index('topic').page({ ...page, equals: topic });
  }
}

export class Club extends StateMachine {
  static override readonly access: AccessRule<Club> = (caller, _key, { members }) =>
    members.size === 0 || members.has(caller.id);

  private members = table<string, string>();

  @cmd admit(user: string, note: string): void {
    this.members.set(user, note);
  }

  @cmd expel(user: string): void {
    this.members.delete(user);
  }

  @qry count(): number {
    return this.members.size;
  }
}

export type ItemKey = [shelf: string, place: number];

export interface Item {
  colour: string;
  price: number | null;
}

export type Read =
  | { kind: 'get'; key: ItemKey }
  | { kind: 'size' }
  | { kind: 'range'; range: KeyRange<ItemKey> }
  | { kind: 'colour' | 'price'; range: TableIndexRange<ItemKey> };

export type Step =
  | Read
  | { kind: 'set'; key: ItemKey; item: Item }
  | { kind: 'delete'; key: ItemKey }
  | { kind: 'clear' };

/** Runs the steps that its caller chooses. */
export class Depot extends StateMachine {
  private items = table<ItemKey, Item, 'colour' | 'price'>({
    indexes: {
      colour: ({ colour }) => colour,
      price: ({ price }, [shelf]) => (price === null ? undefined : [shelf, price]),
    },
  });

  private count = 0;

  @index byCount() {
    return this.count > 0 ? { key: this.count } : undefined;
  }

  @cmd run(steps: Step[], end: 'commit' | 'throw' | 'destroy'): unknown[] {
    const results = steps.map((step) => {
      if (step.kind === 'set') return this.items.set(step.key, step.item);
      if (step.kind === 'delete') return this.items.delete(step.key);
      return step.kind === 'clear' ? this.items.clear() : this.read(step);
    });
    this.count = this.items.size;
    if (end === 'throw') throw new Error('rolled back');
    if (end === 'destroy') this.destroy();
    return results;
  }

  @qry read(step: Read): unknown {
    if (step.kind === 'get') return [this.items.has(step.key), this.items.get(step.key)];
    if (step.kind === 'size') return this.items.size;
    return step.kind === 'range'
      ? this.items.range(step.range)
      : this.items.index(step.kind).range(step.range);
  }
}
