import { cmd, qry, StateMachine } from 'decoraft';

export class Seat extends StateMachine {
  private notes: string[] = [];

  override sessionEnded(): void {
    this.notes.push(`${this.context.principal?.id} left`);
  }

  @cmd note(text: string): void {
    this.notes.push(text);
  }

  @cmd clear(): void {
    this.notes = [];
  }

  @cmd remove(): void {
    this.destroy();
  }

  @qry read(): string[] {
    return this.notes;
  }
}
