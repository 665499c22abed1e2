import { cmd, event, qry, StateMachine, sub } from 'decoraft';

/** Values that a well-typed command can compute. */
export const LEAVES: readonly (() => unknown)[] = [
  () => -0,
  () => Number.NaN,
  () => undefined,
  () => 2n ** 70n,
  () => '😀'.slice(0, 1),
  () => new Date(Number.NaN),
  () => new Date(-1),
  () => ({}).constructor,
  () => JSON.parse('{"__proto__":1}') as unknown,
  () => new Map([[{}, new Set([-0])]]),
  () => new Float64Array(1),
  () => new Uint8Array(8).subarray(3),
  () => Object.assign([], { 2: 1 }),
  () => /a/.exec('a'),
  () => new RangeError('odd'),
];

export const createValue = (leaf: number, depth: number): unknown =>
  depth === 0 ? LEAVES[leaf]!() : [createValue(leaf, depth - 1)];

export class Shelf extends StateMachine {
  private value: unknown = null;
  /** Values that this shelf has sent, less those that it has received. */
  private owed = 0;

  @sub onValue = event<() => unknown>();

  @cmd compute(way: string, to: string, leaf: number, depth: number): unknown {
    return this.pass(way, to, createValue(leaf, depth));
  }

  @cmd pass(way: string, to: string, value: unknown): unknown {
    if (way === 'message' || way === 'timer') this.owed += 1;
    if (way === 'message') this.send(Shelf, 'shelves', to).receive(value);
    if (way === 'timer') this.schedule(10, 'receive', value);
    if (way === 'state') this.value = value;
    if (way === 'event') this.onValue().notify(value);
    return way === 'result' ? value : null;
  }

  @cmd receive(_value: unknown): void {
    this.owed -= 1;
  }

  @qry get(): unknown {
    return this.value;
  }

  @qry countOwed(): number {
    return this.owed;
  }
}
