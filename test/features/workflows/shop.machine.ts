import { cmd, isRejected, qry, StateMachine } from 'decoraft';
import { signal, type Steps, Workflow, workflow } from 'decoraft/workflows';
import type { Declined, Gateway } from './gateway.service.js';

export class SeatTaken extends Error {
  readonly code = 'seat-taken';
}

export class Hall extends StateMachine {
  private readonly seats = new Map<string, string>();

  @cmd({ internal: true }) reserve(seat: string): number {
    if (this.seats.has(seat)) throw new SeatTaken(`${seat} is taken`);
    this.seats.set(seat, 'held');
    return 40;
  }

  @cmd({ internal: true }) release(seat: string): void {
    this.seats.delete(seat);
  }

  @cmd({ internal: true }) sell(seat: string): void {
    this.seats.set(seat, `sold to ${this.context.principal.id}`);
  }

  @cmd({ internal: true }) print(length: number): string {
    this.seats.set('printer', 'used');
    return 'x'.repeat(length);
  }

  /** Starts a run from a command. */
  @cmd giveAway(id: string, seat: string): void {
    this.send(Purchase, 'purchases', id).start(this.key, seat, 'house');
  }

  @qry get(seat: string): string | undefined {
    return this.seats.get(seat);
  }
}

export class Purchase extends Workflow {
  static override readonly access = Workflow.starterOnly;

  /** @throws {SeatTaken | Declined} */
  // decoraft-allow deferred-command-public: users buy, and the hall gives away
  @workflow *run(event: string, seat: string, card: string): Steps<number> {
    const hall = this.asSystem.call(Hall, 'halls', event);
    const total = yield* hall.reserve(seat);
    try {
      yield* this.service<Gateway>('gateway').charge(total, card);
    } catch (error) {
      yield* hall.release(seat);
      throw error;
    }
    yield* hall.sell(seat);
    return total;
  }
}

export type Instruction =
  | readonly ['sleep' | 'insist' | 'receive' | 'print' | 'loop', number]
  | readonly ['sell' | 'charge' | 'chargeTwice' | 'chargeCancellably' | 'throw', string]
  | readonly ['context' | 'crash']
  | readonly ['all' | 'try' | 'sequence', readonly Instruction[]];

/** Runs the steps that a test lists, and returns their results. */
export class Script extends Workflow {
  static override readonly access = 'everybody';
  static override readonly roles = ['*'];
  static override readonly retentionMs = 3_600_000;

  @workflow *run(...instructions: Instruction[]): Steps<unknown[]> {
    const results: unknown[] = [];
    for (const instruction of instructions) results.push(yield* this.perform(instruction));
    return results;
  }

  @signal({ beforeStart: true }) note(text: string): string {
    if (text === '') throw new Error('the note is empty');
    return text;
  }

  private *perform([kind, value]: Instruction): Steps<unknown> {
    switch (kind) {
      case 'sleep':
        return yield* this.sleep(value);
      case 'insist':
        return yield* this.sleep(value, { isCancellable: false });
      case 'receive':
        return yield* this.receive(this.note, { timeoutMs: value });
      case 'print':
        return (yield* this.asSystem.call(Hall, 'halls', 'main').print(value)).length;
      case 'sell':
        return yield* this.asSystem.call(Hall, 'halls', value).sell('A1');
      case 'charge':
        return yield* this.service<Gateway>('gateway').charge(1, value);
      case 'chargeTwice':
        return yield* this.service<Gateway>('gateway', { maxAttempts: 2, timeoutMs: 500 }).charge(1, value);
      case 'chargeCancellably':
        return yield* this.service<Gateway>('gateway', { isCancellable: true }).charge(1, value);
      case 'context':
        return [this.context.time, this.context.randomUUID(), this.context.principal.id, this.key];
      case 'all':
        return yield* this.all(value.map((each) => this.perform(each)));
      case 'sequence':
        return yield* this.run(...value);
      case 'loop':
        for (let count = 0; count < value; count++) yield* this.sleep(0);
        return value;
      case 'try':
        try {
          return yield* this.run(...value);
        } catch (error) {
          return isRejected<Declined>(error, 'declined')
            ? error.data.data.reason
            : (error as { code: string }).code;
        }
      case 'crash':
        return JSON.parse('{');
      case 'throw':
      default:
        throw new Error(value);
    }
  }
}
