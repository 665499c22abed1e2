// expect: impure-shared at line 9
// expect: impure-shared at line 13
import { cmd, StateMachine } from 'decoraft';

const DEFAULTS = { title: 'New', members: [] as string[] };

export class Shared3 extends StateMachine {
  private red = { ...DEFAULTS };
  private blue = { ...DEFAULTS };
  private teams = new Map<string, typeof DEFAULTS>();

  @cmd create(keys: string[]): void {
    for (const key of keys) this.teams.set(key, { ...DEFAULTS });
    for (const key of keys) this.teams.set(key, { ...DEFAULTS, members: [] });
  }
}
