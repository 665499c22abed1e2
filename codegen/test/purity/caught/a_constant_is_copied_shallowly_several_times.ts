// expect: impure-shared at line 10
// expect: impure-shared at line 14
// expect: impure-shared at line 21
import { cmd, StateMachine } from 'decoraft';

const DEFAULTS = { title: 'New', members: [] as string[] };

export class Shared3 extends StateMachine {
  private red = { ...DEFAULTS };
  private blue = { ...DEFAULTS };
  private teams = new Map<string, typeof DEFAULTS>();

  @cmd create(keys: string[]): void {
    for (const key of keys) this.teams.set(key, { ...DEFAULTS });
    for (const key of keys) this.teams.set(key, { ...DEFAULTS, members: [] });
    for (const key of keys) this.teams.set(key, structuredClone({ ...DEFAULTS }));
  }

  @cmd found(titles: string[]): void {
    for (const title of titles) {
      const team = { ...DEFAULTS, title };
      this.teams.set(title, team);
    }
  }
}
