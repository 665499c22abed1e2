import { cmd, StateMachine } from 'decoraft';

/** The empty text deletes it. */
export class Page extends StateMachine {
  text = '';

  @cmd write(text: string): void {
    this.text = text;
    if (text === '') this.destroy();
  }
}
