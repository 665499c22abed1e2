// expect: impure-clock at line 13
import { cmd, StateMachine } from 'decoraft';

export class Clock31 extends StateMachine {
  private at = 0;

  @cmd touch(): number {
    return this.at;
  }

  constructor() {
    super();
    this.at = Date.now();
  }
}
