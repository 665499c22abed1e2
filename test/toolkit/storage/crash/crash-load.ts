import type { KeyValueClient } from '../../../../examples/key-value/src/generated/key-value.client.js';

const WRITERS = 16;

/** Results received by clients in all rounds. Every key is written once, with itself as the value. */
export class Ledger {
  readonly acknowledged: string[] = [];
  /** Keys that already had a value when written: the command was applied twice. */
  readonly twice: string[] = [];
  attempted = 0;
}

/** Clients that each write the next key when the last write is acknowledged, until they are stopped. */
export class CrashLoad {
  readonly #ledger: Ledger;
  readonly #writers: Promise<unknown>;
  readonly #errors: unknown[] = [];
  #acknowledged = 0;
  #isStopped = false;
  #noteProgress: () => void = () => undefined;

  constructor(users: KeyValueClient, round: number, ledger: Ledger) {
    this.#ledger = ledger;
    const writers = Array.from({ length: WRITERS }, (_, writer) => this.#write(users, `${round}-${writer}`));
    this.#writers = Promise.all(writers);
  }

  /** Resolves after `count` more acknowledged commands. Rejects if a writer failed. */
  async more(count: number): Promise<void> {
    const goal = this.#acknowledged + count;
    while (this.#acknowledged < goal) {
      if (this.#errors.length > 0) throw new Error('a command failed under load', { cause: this.#errors[0] });
      await new Promise<void>((resolve) => (this.#noteProgress = resolve));
    }
  }

  /** Starts no new commands. */
  stop(): void {
    this.#isStopped = true;
  }

  /**
   * Resolves when no command is in flight. Commands that were not acknowledged may have been applied or not.
   */
  async ended(): Promise<void> {
    await this.#writers;
  }

  async #write(users: KeyValueClient, prefix: string): Promise<void> {
    try {
      for (let number = 0; !this.#isStopped; number++) {
        const key = `${prefix}-${number}`;
        this.#ledger.attempted += 1;
        const previous = await users.set(key, key);
        if (previous !== undefined) this.#ledger.twice.push(key);
        this.#ledger.acknowledged.push(key);
        this.#acknowledged += 1;
        this.#noteProgress();
      }
    } catch (error) {
      this.#errors.push(error);
      this.#noteProgress();
    }
  }
}
