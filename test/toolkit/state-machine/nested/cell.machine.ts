import { cmd, index, qry, ref, StateMachine, table } from 'decoraft';

export type Kind = 'cells' | 'others';

export type Step =
  | { kind: 'add' | 'toggle' | 'row' | 'delete' | 'name' | 'count' | 'later'; number: number }
  | { kind: 'throw' | 'destroy' | 'freeze' | 'clear' }
  | { kind: 'read'; machine: Kind; key: string }
  | { kind: 'call'; machine: Kind; key: string; steps: Step[]; catches: boolean };

export interface Contents {
  sum: number;
  flags: number[];
  name: number;
  /** The keys, in the order of their values. */
  rows: number[];
}

/** Runs random programs. */
export class Cell extends StateMachine {
  protected sum = 0;
  private flags = new Set<number>();
  private frozen: number[] = [];
  private name = 0;
  private rows = table<number, number, 'value' | 'parity'>({
    indexes: {
      value: { key: (value) => value, unique: true },
      parity: { key: (value) => value % 2, countPrefix: 1 },
    },
  });

  @index({ unique: true }) byName(): { key: number } | undefined {
    return this.name === 0 ? undefined : { key: this.name };
  }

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
    const rows = this.rows.index('value').range({ limit: this.rows.size + 1 });
    return { sum: this.sum, flags: [...this.flags], name: this.name, rows: rows.map(({ key }) => key) };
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
      case 'delete':
        return void this.rows.delete(step.number);
      case 'clear':
        return this.rows.clear();
      case 'name':
        this.name = step.number;
        return;
      case 'count':
        this.sum += this.rows.index('parity').count([step.number % 2]);
        this.sum += ref(Cell, 'cells').byFlag.count(step.number);
        this.sum += ref(Cell, 'cells').byName({ min: step.number, limit: 2 }).items.at(-1)?.key ?? 0;
        return;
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
