import { cmd, qry, StateMachine, type TimerId } from 'decoraft';

export type Work = 'plan' | 'publish' | 'store';

export class Depot extends StateMachine {
  static override readonly roles = ['*'];
  static override readonly access = 'everybody';
  static override readonly commandsThatAddData = ['store', 'plan', 'publish'];

  private texts: string[] = [];
  private timers: TimerId[] = [];

  // decoraft-allow deferred-command-public: tests call it in both ways
  @cmd store(size: number, _load?: string): void {
    this.texts.push('x'.repeat(size));
  }

  /** Ignores errors, which must not let a part of the work through. */
  // decoraft-allow deferred-command-public: tests call it in both ways
  @cmd plan(count: number): void {
    this.store(count);
    try {
      for (let at = 0; at < count; at++) this.timers.push(this.schedule(1e9, 'remove'));
    } catch {
      this.store(0);
    }
  }

  // decoraft-allow deferred-command-public: tests call it in both ways
  @cmd publish(readers: number, bytes = 0): void {
    const load = 'x'.repeat(bytes);
    for (let at = 0; at < readers; at++) this.send(Depot, 'depots', `r${at}`).store(0, load);
  }

  @cmd tell(key: string, method: Work, size: number): void {
    this.send(Depot, 'depots', key)[method](size);
  }

  @cmd purge(key: string): void {
    this.send(Depot, 'depots', key).remove();
  }

  @cmd defer(method: Work, size: number, bytes = 0): void {
    if (method === 'plan') this.schedule(0, 'plan', size);
    else this.schedule(0, 'publish', size, bytes);
  }

  @cmd dropOldest(): void {
    this.cancel(this.timers.shift()!);
  }

  // decoraft-allow deferred-command-public: tests call it in both ways
  @cmd remove(): void {
    this.destroy();
  }

  @qry read(): number[] {
    return this.texts.map(({ length }) => length);
  }
}
