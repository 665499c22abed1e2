import { cmd, event, qry, StateMachine, sub } from 'decoraft';

/** Stores a text and returns results and events of any size. */
export class Board extends StateMachine {
  private text = '';

  @sub onText = event<() => string>();

  /** @returns The length of the text. */
  @cmd put(text: string): number {
    this.text = text;
    this.onText().notify(text);
    return text.length;
  }

  /** Puts `text` as many times as `times` says. @returns The length of the result. */
  @cmd repeat(text: string, times: number): number {
    return this.put(text.repeat(times));
  }

  /** @returns The previous text. */
  @cmd take(): string {
    const { text } = this;
    this.text = '';
    return text;
  }

  @qry read(): string {
    return this.text;
  }

  @qry size(): number {
    return this.text.length;
  }
}
