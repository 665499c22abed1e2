import { cmd, qry, StateMachine } from 'decoraft';

export class Counter extends StateMachine {
  value = 0;

  @cmd add(by: number): number {
    return (this.value += by);
  }

  @qry current(): number {
    return this.value;
  }
}
