import { cmd, qry, StateMachine, type TimerId } from 'decoraft';

/** Keeps and defers whatever any user demands. */
export class Hoard extends StateMachine {
  static override readonly access = 'everybody';
  static override readonly roles = ['*'];
  private texts: string[] = [];
  private sent = 0;
  private received: number[] = [];
  private timerIds: TimerId[] = [];

  override sessionEnded(): void {}

  @cmd({ internal: true }) add(text: string, times: number): void {
    this.texts.push(text.repeat(times));
  }

  @cmd addLater(delayMs: number, text: string, times: number): void {
    this.schedule(delayMs, 'add', text, times);
  }

  // decoraft-allow deferred-command-public: users and timers both free room
  @cmd clear(): void {
    this.texts = [];
  }

  @cmd remove(): void {
    this.destroy();
  }

  /** Sends numbered messages to a hoard. */
  @cmd post(to: string, count: number): void {
    for (let left = count; left > 0; left--) this.send(Hoard, 'hoards', to).receive(++this.sent);
  }

  /** Makes a hoard schedule timers that fire soon. */
  // decoraft-allow deferred-command-public: it passes itself on
  @cmd order(to: string, count: number): void {
    if (to !== this.key) return this.send(Hoard, 'hoards', to).order(to, count);
    for (let left = count; left > 0; left--) this.schedule(1_200, 'clear');
  }

  /** Some messages schedule timers, and so wait for the quota of their user. */
  @cmd({ internal: true }) receive(number: number): void {
    this.received.push(number);
    if (number % 8 !== 0) return;
    // With more timers, a message could exceed even the highest debt, and fail.
    for (const id of this.timerIds) this.cancel(id);
    this.timerIds = [this.schedule(300, 'clear'), this.schedule(300, 'clear')];
  }

  @qry read(): { sent: number; received: number[] } {
    return { sent: this.sent, received: this.received };
  }
}
