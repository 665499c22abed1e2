import { cmd, qry, StateMachine } from 'decoraft';

/** The result of a task. */
export interface Result {
  readonly worker: string;
  /** Receipt of the delivery that was processed. */
  readonly receipt: number;
}

/**
 * Results of the workers. Rejects the result of a paused worker whose task was delivered to another one meanwhile.
 */
export class Results extends StateMachine {
  static readonly singleton = 'results';

  /** With authentication, a caller needs the secret or a token with this role. */
  static override readonly roles = ['decoraft:backend'];

  /** The latest receipt of each started task. */
  private readonly begun = new Map<number, number>();
  private readonly done = new Map<number, Result>();

  /** Starts a task. Returns false if another worker has started it with a later receipt. */
  @cmd begin(task: number, receipt: number): boolean {
    if (receipt < (this.begun.get(task) ?? 0)) return false;
    this.begun.set(task, receipt);
    return true;
  }

  /** Stores a result. Returns false if another worker has started the task with a later receipt. */
  @cmd finish(task: number, receipt: number, worker: string): boolean {
    if (!this.begin(task, receipt)) return false;
    if (!this.done.has(task)) this.done.set(task, { worker, receipt });
    return true;
  }

  @qry count(): number {
    return this.done.size;
  }

  @qry resultOf(task: number): Result | undefined {
    return this.done.get(task);
  }
}
