// expect: impure-shared at line 12
import { cmd, StateMachine } from 'decoraft';

const TITLE = 'New';
const DEFAULTS = { title: TITLE };

export class Shared2 extends StateMachine {
  private team = DEFAULTS;

  @cmd isNew(): boolean {
    if (this.team.title === TITLE) return true;
    return this.team === DEFAULTS;
  }
}
