import { cmd, qry, StateMachine } from 'decoraft';

/** Defines its own snapshot. Each hook throws for a note with its name. */
export class Seat extends StateMachine {
  private notes: string[] = [];

  override snapshot(): string[] {
    this.refuse('snapshot');
    return this.notes;
  }

  override restore(notes: string[]): void {
    this.notes = notes;
    this.refuse('restore');
  }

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

  protected refuse(hook: string): void {
    if (this.notes.includes(hook)) throw new Error(`${hook} refuses`);
  }
}
