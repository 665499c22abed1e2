// expect: impure-clock at line 16
import { cmd, StateMachine } from 'decoraft';

export class Clock13 extends StateMachine {
  private at = 0;

  @cmd touch(): void {
    this.at = later(5);
  }

  override restored(): void {
    this.touch();
  }
}

function later(by: number, { from = Date.now() } = {}): number {
  return from + by;
}
