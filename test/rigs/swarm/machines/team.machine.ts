import { cmd, StateMachine } from 'decoraft';

const DEFAULTS = { members: [] as string[] };
export const FULL = 3;

/** Starts from a shallow copy of a constant, and is destroyed when it is full. */
export class Team extends StateMachine {
  private state = { ...DEFAULTS };

  @cmd visit(): number {
    return this.state.members.length;
  }

  @cmd({ creates: true }) join(): string[] {
    if (this.state.members.push(this.key) >= FULL) this.destroy();
    return this.state.members;
  }
}
