import { cmd, qry, StateMachine } from 'decoraft';
import { signal, type Steps, Workflow, workflow } from 'decoraft/workflows';
import { causeBug } from '../../support/bug.js';
import type { Gateway } from './gateway.service.js';

export class Notebook extends StateMachine {
  private readonly lines: string[] = [];

  @cmd({ internal: true }) write(line: string): void {
    this.lines.push(line);
  }

  @qry read(): string[] {
    return this.lines;
  }
}

export type Move =
  | readonly ['write' | 'charge' | 'chargeOnce' | 'misaddress' | 'badUndo' | 'buggyUndo', string]
  | readonly ['sleep', number]
  | readonly ['receive' | 'throw' | 'bug' | 'becomeOwnChild']
  | readonly ['all' | 'race' | 'sequence' | 'child' | 'catchFailure' | 'catchAll', readonly Move[]];

/** Makes the moves that a test lists. The undo of `write` or `charge` takes 10 ms, and writes `undo NAME`. */
export class Plot extends Workflow {
  static override readonly access = 'everybody';
  static override readonly roles = ['*'];

  /** Brings the order in which the code has run into the state. */
  trail = '';

  @workflow *run(...moves: Move[]): Steps<void> {
    for (const move of moves) yield* this.make(move);
  }

  @signal nudge(): void {}

  private *make([kind, value]: Move): Steps<unknown> {
    const notebook = this.asSystem.call(Notebook, 'notebook');
    this.trail += `${kind} ${this.context.time} ${this.context.random()} `;
    switch (kind) {
      case 'write':
        return yield* notebook.write(value).withUndo(() => this.undo(value));
      case 'badUndo':
        return yield* notebook.write(value).withUndo(() => this.make(['misaddress', 'nowhere']));
      case 'buggyUndo':
        return yield* notebook.write(value).withUndo(() => this.make(['bug']));
      case 'misaddress':
        return yield* this.asSystem.call(Notebook, value).write('');
      case 'charge':
        return yield* this.service<Gateway>('gateway')
          .charge(1, value)
          .withUndo(() => this.undo(value));
      case 'chargeOnce':
        return yield* this.service<Gateway>('gateway', { maxAttempts: 1 }).charge(1, value);
      case 'sleep':
        return yield* this.sleep(value);
      case 'receive':
        return yield* this.receive(this.nudge, { timeoutMs: 50 });
      case 'all':
        return yield* this.all(
          value.map((move) => this.make(move)),
          { limit: 3 },
        );
      case 'race':
        return yield* this.race(value.map((move) => this.make(move)));
      case 'sequence':
        return yield* this.run(...value);
      case 'child':
        return yield* this.child(Plot, 'plots').run(...value);
      case 'becomeOwnChild':
        return yield* this.child(Plot, 'plots', this.key).run([kind]);
      case 'catchFailure':
      case 'catchAll':
        try {
          return yield* this.run(...value);
        } catch (error) {
          if (kind === 'catchFailure' && Object(error).code === 'Cancelled') throw error;
          return undefined;
        }
      case 'bug':
        return causeBug();
      case 'throw':
      default:
        throw new Error('on purpose');
    }
  }

  private *undo(name: string): Steps<void> {
    yield* this.sleep(10);
    yield* this.asSystem.call(Notebook, 'notebook').write(`undo ${name}`);
  }
}
