import { cmd, event, type PageRequest, qry, StateMachine, sub, table } from 'decoraft';

/** Equal calls have another result for each user, so a value of the former user is easy to detect. */
export class Notes extends StateMachine {
  static override readonly roles = ['*'];

  private notes = table<number, { author: string; text: string }, 'author'>({
    indexes: { author: ({ author }) => author },
  });

  @sub onAdded = event<() => string>();

  /** Returns the ID of the caller. */
  @cmd add(text: string): string {
    const author = this.context.principal.id;
    if (text === '') throw new Error(`the note of ${author} is empty`);
    this.notes.set(this.notes.size, { author, text });
    this.onAdded().notify(text);
    return author;
  }

  @qry mine(): string[] {
    return this.page({ limit: 100 }).items.map(({ value }) => value.text);
  }

  @qry page(request: PageRequest) {
    return this.notes.index('author').page({ ...request, equals: this.context.principal.id });
  }
}
