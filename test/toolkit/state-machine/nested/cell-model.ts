import type { Contents, Step } from './cell.machine.js';

class ModelCell {
  sum = 0;
  name = 0;
  flags = new Set<number>();
  rows = new Map<number, number>();
  isDestroyed = false;
  /** The indexes of entities only follow a command when it has returned. */
  indexed: { name: number; flags: number[] } | undefined;
}

const hasDuplicates = (values: readonly number[]): boolean => new Set(values).size < values.length;

/** The behaviour of `Cell` as plain data. Runs each program on a copy of everything. */
export class Model {
  /** The reasons for which programs have failed. */
  readonly failures = new Set<string>();
  /** By `machine/key`. */
  #cells = new Map<string, ModelCell>();

  run(address: string, steps: readonly Step[]): number | 'fails' {
    const before = structuredClone(this.#cells);
    try {
      const sum = this.#run(address, steps, []);
      for (const { rows } of this.#cells.values())
        if (hasDuplicates([...rows.values()])) throw new Error('duplicate value');
      for (const [each, { isDestroyed }] of this.#cells) if (isDestroyed) this.#cells.delete(each);
      for (const machine of ['cells', 'others'])
        if (hasDuplicates(this.#listNames(machine))) throw new Error('duplicate name');
      return sum;
    } catch (thrown) {
      this.failures.add((thrown as Error).message);
      this.#cells = before;
      return 'fails';
    }
  }

  read(address: string): Contents {
    const { flags, name, rows, sum } = this.#cells.get(address) ?? new ModelCell();
    const byValue = [...rows].toSorted(([, one], [, other]) => one - other);
    return { sum, flags: [...flags], name, rows: byValue.map(([key]) => key) };
  }

  #run(address: string, steps: readonly Step[], running: readonly string[]): number {
    const cell = this.#cells.get(address) ?? new ModelCell();
    if (running.includes(address) || cell.isDestroyed) throw new Error('refused');
    this.#cells.set(address, cell);
    for (const step of steps) this.#take(cell, step, [...running, address]);
    cell.indexed = cell.isDestroyed ? undefined : { name: cell.name, flags: [...cell.flags] };
    return cell.sum;
  }

  #take(cell: ModelCell, step: Step, running: readonly string[]): void {
    if (step.kind === 'add') cell.sum += step.number;
    if (step.kind === 'toggle' && !cell.flags.delete(step.number)) cell.flags.add(step.number);
    if (step.kind === 'row') cell.rows.set(step.number, cell.sum);
    if (step.kind === 'delete') cell.rows.delete(step.number);
    if (step.kind === 'clear') cell.rows.clear();
    if (step.kind === 'name') cell.name = step.number;
    if (step.kind === 'count') cell.sum += this.#count(cell, step.number);
    if (step.kind === 'throw') throw new Error('thrown');
    if (step.kind === 'destroy') cell.isDestroyed = true;
    if (step.kind === 'read') cell.sum += this.read(`${step.machine}/${step.key}`).flags.length;
    if (step.kind !== 'call') return;
    const sum = this.#run(`${step.machine}/${step.key}`, step.steps, running);
    cell.sum += sum % 7;
  }

  #count({ rows }: ModelCell, number: number): number {
    const withParity = [...rows.values()].filter((value) => value % 2 === number % 2);
    const withFlag = this.#listIndexed('cells').filter(({ flags }) => flags.includes(number));
    const [first = 0, second = first] = this.#listNames('cells').filter((name) => name >= number);
    return withParity.length + withFlag.length + second;
  }

  #listNames(machine: string): readonly number[] {
    const names = this.#listIndexed(machine).map(({ name }) => name);
    return names.filter((name) => name !== 0).toSorted((one, other) => one - other);
  }

  #listIndexed(machine: string) {
    return [...this.#cells].flatMap(([address, { indexed }]) =>
      indexed && address.startsWith(machine) ? [indexed] : [],
    );
  }
}
