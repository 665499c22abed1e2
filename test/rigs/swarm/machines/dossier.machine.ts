import { cmd, qry, StateMachine, table } from 'decoraft';

/** Stores the index of each entry that writes to it: in a field, in a row, and later through a timer. */
export class Dossier extends StateMachine {
  private indexes: number[] = [];
  private rows = table<number, number>();
  private fired: number[] = [];

  @cmd write(): number {
    const { index } = this.context;
    this.rows.set(this.indexes.push(index), index);
    this.schedule(200, 'fire', index);
    return index;
  }

  @cmd fire(index: number): void {
    this.fired.push(index);
  }

  @qry read(): readonly (readonly number[])[] {
    const rows = this.rows.range({ limit: 999 }).map(({ value }) => value);
    return [this.indexes, rows, this.fired];
  }
}
