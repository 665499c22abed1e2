import { type AccessRule, cmd, qry, StateMachine } from 'decoraft';
import { signal, type Steps, Workflow, workflow } from 'decoraft/workflows';
import { causeBug } from '../../support/bug.js';

/** Records the effects of runs. */
export class Diary extends StateMachine {
  static override readonly access: AccessRule<Diary> = (caller, key) => key === caller.id;

  private readonly lines: string[] = [];
  private isRepaired = false;

  @cmd({ internal: true }) write(line: string): string {
    if (line === 'rejected' && !this.isRepaired) throw new Error('the line is rejected');
    if (line === 'buggy' && !this.isRepaired) causeBug();
    this.lines.push(line);
    return line;
  }

  @cmd({ internal: true }) post(letter: { to: string }): void {
    this.lines.push(letter.to);
  }

  @cmd repair(): void {
    this.isRepaired = true;
  }

  @qry read(): string[] {
    return this.lines;
  }
}

/** Each test replaces the method `run`: see `flows.ts`. */
export class Flow extends Workflow {
  static override readonly access = 'everybody';
  static override readonly roles = ['*'];

  protected done = 0;

  @workflow *run(input: number): Steps<unknown> {
    return yield* this.sleep(input);
  }

  @signal approve(text: string): string {
    return text;
  }

  @signal reject(text: string): string {
    return text;
  }

  @qry progress(): number {
    return this.done;
  }

  protected write(line: string) {
    return this.call(Diary, 'diaries', 'main').write(line);
  }

  /** Writes a line whose undo writes another. */
  protected *take(line: string): Steps<string> {
    return yield* this.write(line).withUndo((written) => this.write(`undo ${written}`));
  }

  protected *inTurn(...parts: Steps<unknown>[]): Steps<unknown> {
    let last: unknown;
    for (const part of parts) last = yield* part;
    return last;
  }
}
