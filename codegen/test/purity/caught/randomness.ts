// expect: impure-random at line 8
import { cmd, StateMachine } from 'decoraft';

export class Random1 extends StateMachine {
  private dice = 0;

  @cmd roll(): void {
    this.dice = Math.floor(Math.random() * 6);
  }

  constructor() {
    super();
    this.roll();
  }
}
