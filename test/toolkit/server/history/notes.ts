import { cmd, qry, StateMachine } from 'decoraft';
import { defineOperations } from 'decoraft/internal/state-machine';

export class Note extends StateMachine {
  text = '';

  @cmd write(text: string): void {
    this.text = text;
  }

  @cmd remove(): void {
    this.destroy();
  }

  @qry read(): string {
    return this.text;
  }
}

defineOperations(
  Note,
  '\nmachine Note\ncmd write(text: string): void\ncmd remove(): void\nqry read(): string\n',
);
