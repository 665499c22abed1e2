import { cmd, qry, StateMachine, table } from 'decoraft';

export const INTACT = 'intact text';

export class Plaque extends StateMachine {
  front = { text: '' };
  private back = table<number, string>();
  private copy = '';

  @cmd engrave(): void {
    this.front.text = INTACT;
    this.back.set(1, INTACT);
  }

  /** Makes an entity store its fields again. */
  @cmd touch(reads: boolean): void {
    if (reads) this.copy = `${this.front.text} ${this.back.get(1)}`;
  }

  @qry read(): string {
    return `${this.front.text} ${this.back.get(1)} ${this.copy}`;
  }
}
