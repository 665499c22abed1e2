// expect: impure-captured at line 12
// expect: impure-captured at line 13
import { qry, StateMachine, table } from 'decoraft';

const matches = (pattern: RegExp) => (text: string) => String(pattern.test(text));
const prefix = (length: number) => (text: string) => text.slice(0, length);
const lower = (text: string) => text.toLowerCase();

export class Captured2 extends StateMachine {
  private notes = table<number, string, 'digit' | 'word' | 'start' | 'lower' | 'inner'>({
    indexes: {
      digit: matches(/\d/g),
      word: { key: matches(/\w/g), unique: true },
      start: prefix(2),
      lower,
      inner: (text) => matches(/\d/g)(text),
    },
  });

  @qry size(): number {
    return this.notes.size;
  }
}
