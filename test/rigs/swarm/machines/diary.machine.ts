import { cmd, qry, StateMachine, table } from 'decoraft';

const FULL = 30;

/** Keeps the same numbers in a field and in a table. */
export class Diary extends StateMachine {
  private numbers: number[] = [];
  private rows = table<number, number, 'falling'>({ indexes: { falling: (number) => -number } });

  /** Returns the difference from before the change, which the change could hide. */
  @cmd change(way: string): string {
    const difference = this.compare();
    const next = (this.numbers.at(-1) ?? 0) + 1;
    this.rows.set(next, next);
    this.numbers.push(next);
    if (way === 'throw') throw new Error('rolled back');
    if (way === 'take' || this.numbers.length > FULL) this.rows.delete(this.numbers.shift()!);
    if (way === 'later') this.schedule(50, 'change', 'add');
    if (way === 'destroy' && this.key) this.destroy();
    if (way === 'clear') {
      this.rows.clear();
      this.numbers = [];
    }
    return difference;
  }

  /** Returns nothing if the field, the rows and the index agree. */
  @qry compare(): string {
    const { numbers, rows } = this;
    const lists = [rows.range({ limit: 99 }), rows.index('falling').range({ reverse: true, limit: 99 })];
    const texts = lists.map((list) => list.map(({ value }) => value).join());
    const isEqual = rows.size === numbers.length && texts.every((text) => text === numbers.join());
    return isEqual ? '' : `${numbers.join()} are stored as ${rows.size} rows: ${texts.join(' and ')}`;
  }
}
