import { cmd, event, index, qry, StateMachine, sub, table } from 'decoraft';

export interface Customer {
  id: string;
  email: string;
  balance: number;
  address: { street: string; city: string; zip: string };
}

/** All records in one machine. */
export class Customers extends StateMachine {
  private byId = new Map<string, Customer>();

  @cmd put(customers: Customer[]): void {
    for (const customer of customers) this.byId.set(customer.id, customer);
  }

  @cmd remove(ids: string[]): void {
    for (const id of ids) this.byId.delete(id);
  }

  @qry count(): number {
    return this.byId.size;
  }

  @cmd credit(id: string): void {
    const customer = this.byId.get(id);
    if (customer) customer.balance += 1;
  }
}

/** One record per entity. `entities.ts` edits this class for a second release. */
export class Note extends StateMachine {
  private text = '';
  private views = 0;

  @cmd write(text: string): void {
    this.text = text;
  }

  @cmd view(): void {
    this.views += 1;
  }

  @qry getLength(): number {
    return this.text.length;
  }
}

export class Purchase extends StateMachine {
  private status = 'open';
  private number = 0;

  @index byStatus() {
    return { key: [this.status, this.number], value: { title: `Purchase ${this.number}` } };
  }

  @cmd set(status: string, number: number): void {
    [this.status, this.number] = [status, number];
  }
}

/** Sends messages to the other entities of `rooms`. */
export class Room extends StateMachine {
  private messages: string[] = [];

  @sub onPosted = event<() => string>();

  @cmd tell(other: string, text: string): void {
    this.send(Room, 'rooms', other).post(`${this.key}: ${text}`);
  }

  @cmd({ internal: true }) post(text: string): void {
    this.messages.push(text);
    this.onPosted().notify(text);
  }
}

/** A list that only grows, with an index whose entries are spread over the whole table. */
export class Journal extends StateMachine {
  private lines = table<number, { author: string; text: string }, 'author'>({
    indexes: { author: ({ author }) => author },
  });

  @cmd append(text: string, count: number): void {
    for (let left = count; left > 0; left--)
      this.lines.set(this.lines.size, { author: `author-${(7_919 * this.lines.size) % 10_000}`, text });
  }

  @cmd clear(): void {
    this.lines.clear();
  }

  @qry count(): number {
    return this.lines.size;
  }
}
