import { cmd, index, qry, StateMachine, table } from 'decoraft';

export const ROWS = ['r0', 'r1', 'r2', 'r3'];

export interface Contents {
  label: string;
  /** The number of the user's commands. No import has this field, so none may change it. */
  writes: number;
  readonly rows: Record<string, string>;
}

export class Crate extends StateMachine {
  private label = '';
  private writes = 0;
  private rows = table<string, string, 'text'>({ indexes: { text: (text) => text } });

  @index byLabel(): { key: string } {
    return { key: this.label };
  }

  @cmd write(row: string, text: string): void {
    this.label = text;
    this.writes += 1;
    this.rows.set(row, text);
  }

  @qry read(): Contents {
    const rows = ROWS.filter((row) => this.rows.has(row)).map((row) => [row, this.rows.get(row)!] as const);
    return { label: this.label, writes: this.writes, rows: Object.fromEntries(rows) };
  }

  @qry readIndex(): string[] {
    const indexed = this.rows.index('text').range({ limit: 99 });
    return indexed.map(({ indexKey, key }) => `${key},${String(indexKey)}`).toSorted();
  }
}
