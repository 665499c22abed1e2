import { cmd, qry, StateMachine } from 'decoraft';

export class Stop extends StateMachine {
  static override readonly access = 'everybody';

  private texts: string[] = [];

  /** Passes a text along a route. The last stop keeps it, or throws if it is empty. */
  @cmd pass(route: string[], text: string): void {
    if (route.length > 0) this.send(Stop, 'stops', route[0]).pass(route.slice(1), text);
    else if (text === '') throw new Error('empty');
    else this.texts.push(text.padEnd(1_000));
  }

  @cmd passLater(route: string[], text: string): void {
    this.schedule(0, 'pass', route, text);
  }

  @cmd remove(): void {
    this.destroy();
  }

  @qry read(): string[] {
    return this.texts.map((text) => text.trim());
  }
}
