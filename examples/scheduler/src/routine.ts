import { setTimeout as sleep } from 'node:timers/promises';

const RETRY_MS = 1_000;

/** Runs a task whenever it is woken, never twice at the same time. Repeats a run that fails. */
export class Routine {
  readonly #task: () => Promise<void>;
  #isDue = false;
  #isRunning = false;

  constructor(task: () => Promise<void>) {
    this.#task = task;
  }

  /** Starts the task. If the task is running, it runs once more afterwards. */
  wake(): void {
    this.#isDue = true;
    if (!this.#isRunning) void this.#run();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#isDue) {
      this.#isDue = false;
      try {
        await this.#task();
      } catch (error) {
        console.error(`retrying in ${RETRY_MS} ms after ${String(error)}`);
        this.#isDue = true;
        await sleep(RETRY_MS);
      }
    }
    this.#isRunning = false;
  }
}
