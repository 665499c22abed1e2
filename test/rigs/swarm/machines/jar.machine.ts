import { cmd, qry, StateMachine } from 'decoraft';

export interface Contents {
  readonly added: number[];
  readonly received: number[];
}

/** Passes each number on, with a timer or a message. */
export class Jar extends StateMachine {
  private contents: Contents = { added: [], received: [] };

  @cmd add(number: number, to: string): number {
    if (to === '') this.schedule(20, 'receive', number);
    else this.send(Jar, 'jars', to).receive(number);
    return this.contents.added.push(number) - 1;
  }

  @cmd receive(number: number): void {
    this.contents.received.push(number);
  }

  @qry count(): number {
    return this.contents.added.length;
  }

  @qry read(): Contents {
    return this.contents;
  }
}
