import { cmd, DecoraftError, event, qry, StateMachine, sub } from 'decoraft';

/**
 * A shared counter. It holds a safe integer, from -(2^53 - 1) to 2^53 - 1; a command that would leave this
 * range fails and changes nothing.
 */
export class Counter extends StateMachine {
  /** Every command checks its conditions before its first change. */
  protected static readonly $withoutRollback = true;
  static override readonly commandsThatAddData: readonly string[] = [];

  private count = 0;

  /** Notifies of the new count when it changes. */
  @sub onChanged = event<() => number>();

  /** @returns The count. */
  @qry get(): number {
    return this.count;
  }

  /**
   * Adds `by` to the count.
   *
   * @param by A safe integer, may be negative; 1 by default.
   * @returns The new count.
   * @throws DecoraftError `CommandRejected`, with `data.code` `InvalidArgument` if `by` is not a safe
   *   integer, or `Overloaded` if the sum is not. The count is then unchanged.
   */
  @cmd increment(by = 1): number {
    return this.add(by);
  }

  /**
   * Subtracts `by` from the count.
   *
   * @param by A safe integer, may be negative; 1 by default.
   * @returns The new count.
   * @throws DecoraftError The same errors as `increment`.
   */
  @cmd decrement(by = 1): number {
    return this.add(-by);
  }

  /**
   * Sets the count.
   *
   * @param to A safe integer; 0 by default.
   * @returns The previous count.
   * @throws DecoraftError `CommandRejected`, with `data.code` `InvalidArgument` if `to` is not a safe
   *   integer.
   */
  @cmd reset(to = 0): number {
    const previous = this.count;
    this.change(requireInteger(to));
    return previous;
  }

  /**
   * Sets the count to `to` if it equals `expected`.
   *
   * @returns Whether it was set.
   * @throws DecoraftError `CommandRejected`, with `data.code` `InvalidArgument` if `to` is not a safe
   *   integer.
   */
  @cmd compareAndSet(expected: number, to: number): boolean {
    requireInteger(to);
    if (this.count !== expected) return false;
    this.change(to);
    return true;
  }

  private add(by: number): number {
    const sum = this.count + requireInteger(by);
    if (!Number.isSafeInteger(sum)) {
      throw new DecoraftError('Overloaded', `${this.count} + ${by} is not a safe integer`);
    }
    this.change(sum);
    return sum;
  }

  private change(next: number): void {
    // Turns -0 into 0.
    const count = next + 0;
    if (count === this.count) return;
    this.count = count;
    this.onChanged().notify(count);
  }
}

function requireInteger(value: number): number {
  if (Number.isSafeInteger(value)) return value;
  throw new DecoraftError('InvalidArgument', `must be a safe integer, got ${value}`);
}
