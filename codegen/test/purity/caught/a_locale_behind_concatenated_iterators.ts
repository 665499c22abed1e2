// expect: impure-locale at line 9
import { cmd, qry, StateMachine } from 'decoraft';

export class Concatenated extends StateMachine {
  private names: string[] = [];

  @cmd sort(): void {
    const all = Iterator.concat(this.names, new Set(['a'])).toArray();
    this.names = all.toSorted((left, right) => left.localeCompare(right));
  }

  @qry list() {
    return Iterator.concat(this.names, [1]).toArray();
  }
}
