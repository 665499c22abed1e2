import { cmd, event, index, qry, StateMachine, sub, table } from 'decoraft';
import { signal, type Steps, Workflow, workflow } from 'decoraft/workflows';

const DAY_MS = 86_400_000;

/** Puts a text into every place that an entity has, each time with another suffix. */
export class Person extends StateMachine {
  static override readonly access = 'owner';
  static override readonly roles = ['*'];
  private text = '';
  private readonly notes = table<string, string, 'text'>({ indexes: { text: (text) => `${text}-index` } });

  @sub onStored = event<() => string>();

  @index byText(): { key: string } {
    return { key: `${this.text}-index` };
  }

  @cmd store(text: string): void {
    this.text = `${text}-field`;
    this.notes.set(`${text}-key`, `${text}-row`);
    this.notes.set('large', `${text}-blob`.padEnd(20_000));
    this.schedule(DAY_MS, 'refuse', `${text}-timer`);
    this.send(Person, 'people', this.key).refuse(`${text}-dead-letter`);
    this.send(Person, 'paused', this.key).refuse(`${text}-message`);
    this.onStored().notify(`${text}-event`);
  }

  @cmd echo(text: string, suffix: string): string {
    return `${text}-${suffix}`;
  }

  @cmd invite(other: string): void {
    this.send(Person, 'people', other).welcome();
  }

  @cmd({ internal: true }) welcome(): void {
    this.text = 'invited';
  }

  @cmd({ internal: true }) refuse(text: string): void {
    throw new Error(`${text}-error`);
  }

  @qry read(): [string, number] {
    return [this.text, this.notes.size];
  }
}

export class Diary extends StateMachine {
  static override readonly access = 'everybody';
  static override readonly roles = ['*'];
  private readonly lines: string[] = [];

  @cmd write(line: string): void {
    this.lines.push(line);
  }

  @qry read(): string[] {
    return this.lines;
  }
}

/** A chain of runs, whose last one sleeps. */
export class Errand extends Workflow {
  static override readonly access = 'everybody';
  static override readonly roles = ['*'];

  @workflow *run(text: string, depth: number): Steps<void> {
    if (depth > 0) yield* this.child(Errand, 'errands').run(`${text}-child`, depth - 1);
    else yield* this.sleep(DAY_MS);
  }

  @signal note(text: string): string {
    return `${text}-signal`;
  }
}
