import { cmd, event, qry, StateMachine, sub } from 'decoraft';

export interface Line {
  readonly writer: string;
  readonly number: number;
  /** Set by the commands that need a lease. */
  readonly session?: number;
}

/** Keeps the commands of each writer in the order in which they have run. */
export class Logbook extends StateMachine {
  private lines: Line[] = [];

  @sub onSigned = event<() => number>();

  @cmd append(writer: string, number: number): void {
    this.lines.push({ writer, number });
  }

  @cmd sign(writer: string, number: number): void {
    this.lines.push({ writer, number, session: this.context.session! });
    this.onSigned().notify(number);
  }

  /** The generator does not see this read of the session. */
  @cmd scribble(writer: string, number: number, name: string): void {
    this.lines.push({ writer, number, session: Reflect.get(this.context, name) as number });
  }

  @qry read(): Line[] {
    return this.lines;
  }
}
