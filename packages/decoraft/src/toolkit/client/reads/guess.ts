/** Receives the arguments of `LiveQuery.optimistic`. */
export type OptimisticListener = (command: Promise<unknown>, update: (value: unknown) => unknown) => void;

/**
 * A value with the optimistic updates of some commands. It starts from the last value before those commands. A later
 * result of a node may or may not include them, so applying the updates to it could show a change twice.
 */
export class Guess<Value> {
  #value: Value;
  readonly #base: Value;
  readonly #onSettled: () => void;
  /** The updates of the commands that have not failed, the oldest first. */
  readonly #steps = new Set<{ readonly update: (value: Value) => Value }>();
  #pendingCount = 0;

  /** @param onSettled Called after each command has succeeded or failed. */
  constructor(base: Value, onSettled: () => void) {
    this.#value = base;
    this.#base = base;
    this.#onSettled = onSettled;
  }

  get value(): Value {
    return this.#value;
  }

  /** Whether any command has not settled yet. */
  get isPending(): boolean {
    return this.#pendingCount > 0;
  }

  /** If `update` throws, nothing has changed. */
  add(command: Promise<unknown>, update: (value: Value) => Value): void {
    this.#value = update(this.#value);
    const step = { update };
    this.#steps.add(step);
    this.#pendingCount += 1;
    const settle = (): void => {
      this.#pendingCount -= 1;
      this.#onSettled();
    };
    command.then(settle, () => {
      this.#steps.delete(step);
      this.#repeatUpdates();
      settle();
    });
  }

  #repeatUpdates(): void {
    this.#value = this.#base;
    for (const { update } of this.#steps) {
      try {
        this.#value = update(this.#value);
      } catch {
        // The update may rely on a failed one, such as the edit of a new row. The node's result follows anyway.
      }
    }
  }
}
