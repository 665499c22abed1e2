import { cmd, qry, StateMachine, type TimerId } from 'decoraft';
import { defineOperations } from 'decoraft/internal/state-machine';

/** Keeps and defers whatever any user demands. Registered as the single machine `pile`. */
export class Pile extends StateMachine {
  static override readonly roles = ['*'];

  private texts: string[] = [];
  private values: unknown[] = [];
  private sent = 0;
  private received: number[] = [];
  private sum = 0;

  @cmd add(text: string, times: number): void {
    this.texts.push(text.repeat(times));
  }

  @cmd keep(value: unknown): void {
    this.values.push(value);
  }

  @cmd clear(): void {
    this.texts = [];
  }

  @cmd remove(): void {
    this.destroy();
  }

  @cmd addLater(delayMs: number, text: string, times: number, replaced?: number): number {
    if (replaced) this.cancel(replaced as TimerId);
    return this.schedule(delayMs, 'add', text, times);
  }

  @cmd tick(left: number): void {
    this.texts.push('x'.repeat(100));
    if (left > 1) this.scheduleReserved(0, 'tick', left - 1);
  }

  /** Sends numbered messages to a hoard. The hoard `closed` throws. */
  @cmd post(to: string, count: number): void {
    for (let left = count; left > 0; left--) this.send(Hoard, 'hoards', to).receive(++this.sent);
  }

  /** Makes a hoard schedule timers that fire soon. */
  @cmd order(to: string, count: number): void {
    if (to !== this.key) return this.send(Hoard, 'hoards', to).order(to, count);
    for (let left = count; left > 0; left--) this.schedule(1_200, 'clear');
  }

  @cmd receive(number: number): void {
    if (this.key === 'closed') throw new Error('closed');
    this.received.push(number);
  }

  /** Takes about 2 ms per million steps, and repeats itself forever by timers and messages. */
  @cmd spin(steps: number, timers: number, messages: number): void {
    let { sum } = this;
    for (let step = 0; step < steps; step++) sum = (Math.imul(sum, 31) + step) | 0;
    this.sum = sum;
    for (let left = timers; left > 0; left--) this.schedule(0, 'spin', steps, timers, messages);
    for (let left = messages; left > 0; left--)
      this.send(Hoard, 'hoards', this.key).spin(steps, timers, messages);
  }

  @qry read(): Contents {
    return { length: this.texts.join('').length, sent: this.sent, received: this.received };
  }
}

export interface Contents {
  readonly length: number;
  readonly sent: number;
  readonly received: readonly number[];
}

/** The same as the entities `hoards`. */
export class Hoard extends Pile {
  static override readonly access = 'everybody';

  override sessionEnded(): void {}
}

export const OPERATIONS = `
cmd add(text: string, times: number): void
cmd keep(value: unknown): void
cmd clear(): void
cmd remove(): void
cmd addLater(delayMs: number, text: string, times: number, replaced?: number): number
cmd tick(left: number): void
cmd post(to: string, count: number): void
cmd order(to: string, count: number): void
cmd receive(number: number): void
cmd spin(steps: number, timers: number, messages: number): void
qry read(): { length: number; sent: number; received: number[] }
`;

defineOperations(Pile, `\nmachine Pile${OPERATIONS}`);
defineOperations(Hoard, `\nmachine Hoard${OPERATIONS}`);
