import { cmd, event, qry, StateMachine, sub } from 'decoraft';

/** Shows the built-ins that its calls see, and how often the getter of an event runs. */
export class Probe extends StateMachine {
  static override readonly roles = ['*'];
  static override readonly access = 'everybody';

  private reads = 0;

  @sub onRead = event<(topic: unknown) => unknown>();

  @cmd look(): number {
    return Buffer.from('text').buffer.byteLength;
  }

  @qry peek(): number {
    return Buffer.from('text').buffer.byteLength;
  }

  @cmd crash(): number {
    return (undefined as unknown as string).length;
  }

  @cmd tell(): number {
    const count = (): number => ++this.reads;
    const counting = (): object => Object.defineProperty({}, 'count', { get: count, enumerable: true });
    this.onRead(counting()).notify([counting()]);
    return this.reads;
  }

  @cmd tellNonsense(): void {
    this.reads += 1;
    this.onRead('any').notify({ parts: [() => 1] });
  }
}
