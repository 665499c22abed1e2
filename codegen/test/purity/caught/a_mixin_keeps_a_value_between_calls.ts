// expect: impure-captured at line 22
// expect: impure-captured at line 23
// expect: impure-captured at line 24
// expect: impure-captured at line 30
import { cmd, StateMachine } from 'decoraft';

type Constructor = abstract new (...args: any[]) => StateMachine;

function createCounter(count: number) {
  return () => count++;
}

function Numbered<Parent extends Constructor>(
  Base: Parent,
  next: () => number,
  { seen }: { seen: string[] },
) {
  let last = 0;
  const word = /\w+/g;
  abstract class Numbering extends Base {
    @cmd issue(text: string): number {
      seen.push(text);
      if (word.test(text)) return next();
      return ++last;
    }
  }
  return Numbering;
}

export class Captured1 extends Numbered(StateMachine, createCounter(0), { seen: [] }) {}
