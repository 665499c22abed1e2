import { cmd, event, qry, StateMachine, sub } from 'decoraft';

const MAX_COMPLETIONS = 1_000;

export interface Completion {
  /** The ID of the job. */
  readonly id: number;
  readonly worker: string;
  readonly words: number;
}

/** The results of the latest jobs. */
export class History extends StateMachine {
  static readonly singleton = 'history';

  private completions: Completion[] = [];

  @sub onCompleted = event<() => Completion>();

  /** Called by `Jobs`. No client can call an internal command. */
  @cmd({ internal: true }) record(completion: Completion): void {
    this.completions.push(completion);
    if (this.completions.length > MAX_COMPLETIONS) this.completions.shift();
    this.onCompleted().notify(completion);
  }

  /** Returns the completions, oldest first. */
  @qry list(): Completion[] {
    return this.completions;
  }
}
