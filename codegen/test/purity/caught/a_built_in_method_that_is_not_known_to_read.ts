// expect: impure-global at line 20
// expect: impure-global at line 21
// expect: impure-global at line 22
// expect: impure-global at line 23
// expect: query-changes-state at line 27
// expect: query-changes-state at line 29
import { cmd, qry, StateMachine } from 'decoraft';
import { createHash } from 'node:crypto';

const issued = new Map<string, number>();
const counter = Buffer.alloc(4);
const hash = createHash('sha256');
const numbers = [1, 2, 3].values();

export class BuiltInWrites extends StateMachine {
  private last = 0;
  private lists = new Map<string, number[]>();

  @cmd invoice(order: string): void {
    issued.getOrInsertComputed(order, () => ++this.last);
    counter.writeUInt32BE(this.last);
    hash.update(order);
    this.last += numbers.take(1).toArray().length;
  }

  @qry count(key: string): number {
    const { length } = this.lists.getOrInsert(key, []);
    const [first] = this.lists.values();
    return length + (first?.push(1) ?? 0);
  }
}
