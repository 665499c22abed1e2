// expect: impure-random at line 8
import { cmd, StateMachine } from 'decoraft';

export class Random10 extends StateMachine {
  private dice = 0;

  @cmd roll(): void {
    this.dice = Reflect.apply(Math.random, undefined, []);
  }

  constructor() {
    super();
    this.roll();
  }
}
