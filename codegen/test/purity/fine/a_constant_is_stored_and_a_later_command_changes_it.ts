import { cmd, StateMachine } from 'decoraft';

const DEFAULTS = { title: 'New', members: [] as string[] };

export class FineShared extends StateMachine {
  private team = { ...DEFAULTS };
  private teams = new Map<string, typeof DEFAULTS>();

  @cmd reset(title: string): void {
    this.team.members.length = 0;
    this.team = { ...DEFAULTS };
    this.team.title = title;
  }

  @cmd join(key: string): void {
    if (!this.teams.has(key)) this.teams.set(key, DEFAULTS);
    else this.teams.get(key)!.members.push(key);
  }

  @cmd enter(name: string): void {
    if (name === '') {
      this.team = DEFAULTS;
      return;
    }
    this.team.members.push(name);
  }

  @cmd found(owner: string): void {
    this.team = { ...DEFAULTS, members: [] };
    this.team.members.push(owner);
  }
}
