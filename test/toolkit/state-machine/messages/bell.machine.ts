import { cmd, StateMachine } from 'decoraft';

export class Bell extends StateMachine {
  @cmd pull(key: string): void {
    this.send(Bell, 'bells', key).ring();
  }

  @cmd({ internal: true, dropIfMissing: true }) ring(): void {}
}
