import { cmd, event, qry, StateMachine, sub } from 'decoraft';

/** The machine of the scenarios that compare with a Durable Object, or with a transaction of etcd. */
export class Tally extends StateMachine {
  private readonly counts = new Map<string, number>();

  @sub onAdded = event<() => number>();

  @cmd add(key: string): number {
    const count = this.get(key) + 1;
    this.counts.set(key, count);
    this.onAdded().notify(count);
    return count;
  }

  @cmd addLater(key: string, delayMs: number): void {
    this.schedule(delayMs, 'add', key);
  }

  /** Adds before it checks, so that a refusal has a change to undo. */
  @cmd move(from: string, to: string): void {
    this.add(to);
    if (this.get(from) === 0) throw new RangeError(`${from} is empty`);
    this.counts.set(from, this.get(from) - 1);
  }

  @qry get(key: string): number {
    return this.counts.get(key) ?? 0;
  }
}
