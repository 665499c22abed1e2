import { cmd, qry, StateMachine, table } from 'decoraft';

export type Counts = Record<string, number>;

/** Counts the marks of each source, both in a field and in a table. */
export class Tally extends StateMachine {
  private counts: Counts = {};
  private rows = table<string, number, 'count'>({ indexes: { count: (count) => count } });

  @cmd mark(source: string): void {
    this.counts[source] = (this.counts[source] ?? 0) + 1;
    this.rows.set(source, (this.rows.get(source) ?? 0) + 1);
  }

  @qry read(): readonly Counts[] {
    const indexed = this.rows.index('count').range({ limit: 999 });
    return [this.counts, Object.fromEntries(indexed.map(({ indexKey, key }) => [key, indexKey as number]))];
  }
}
