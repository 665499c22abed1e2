import { cmd, index, qry, ref, StateMachine, table } from 'decoraft';

export type Kind = 'cells' | 'others';

export type Step =
  | { kind: 'add' | 'toggle' | 'row' | 'later'; number: number }
  | { kind: 'throw' | 'destroy' | 'freeze' }
  | { kind: 'read'; machine: Kind; key: string }
  | { kind: 'call'; machine: Kind; key: string; steps: Step[]; catches: boolean };

export interface Contents {
  sum: number;
  flags: number[];
  rows: number;
}

/** Runs random programs. */
export class Cell extends StateMachine {
  protected sum = 0;
  private flags = new Set<number>();
  private frozen: number[] = [];
  private rows = table<number, number>();

  @index({ countPrefix: 1 }) byFlag(): { keys: number[] } {
    return { keys: [...this.flags] };
  }

  /** @param isEndless Repeats the steps until a time limit ends the call. */
  @cmd run(steps: Step[], isEndless = false): number {
    do for (const step of steps) this.take(step);
    // oxlint-disable-next-line no-unmodified-loop-condition -- A time limit ends it.
    while (isEndless);
    return this.sum;
  }

  @qry contents(): Contents {
    return { sum: this.sum, flags: [...this.flags], rows: this.rows.size };
  }

  private take(step: Step): void {
    switch (step.kind) {
      case 'add':
        this.sum += step.number;
        return;
      case 'toggle':
        if (!this.flags.delete(step.number)) this.flags.add(step.number);
        return;
      case 'row':
        return this.rows.set(step.number, this.sum);
      case 'later':
        return void this.schedule(1e9, 'run', []);
      case 'throw':
        throw new Error('the program fails');
      case 'destroy':
        return this.destroy();
      case 'freeze':
        // The undo log cannot record this.
        return void Object.freeze(this.frozen);
      case 'read':
        this.sum += ref(Cell, step.machine, step.key).contents().flags.length;
        return;
      default:
        try {
          const sum = ref(Cell, step.machine, step.key).run(step.steps);
          this.sum += sum % 7;
        } catch (thrown) {
          if (!step.catches) throw thrown;
        }
    }
  }
}
