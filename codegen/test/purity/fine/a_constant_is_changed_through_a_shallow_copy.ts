import { cmd, StateMachine } from 'decoraft';

const DEFAULTS = { title: 'New', members: [] as string[] };

function createTeam(): typeof DEFAULTS {
  return Object.assign({}, DEFAULTS);
}

export class Shared1 extends StateMachine {
  static readonly ROWS = [{ count: 0 }];
  private team = { ...DEFAULTS };
  private teams = new Map<string, typeof DEFAULTS>();

  @cmd reset(owner: string): void {
    this.team = { ...DEFAULTS };
    this.add(owner);
  }

  @cmd join(key: string): void {
    const team = this.teams.get(key) ?? { ...DEFAULTS, title: key };
    team.members.push(key);
  }

  @cmd enter(key: string): void {
    this.ensure(key).members.push(key);
  }

  @cmd found(key: string): void {
    const { members } = createTeam();
    members.push(key);
  }

  @cmd count(): void {
    for (const row of [...Shared1.ROWS]) row.count++;
  }

  @cmd rename(title: string): void {
    this.team = DEFAULTS;
    this.team.title = title;
  }

  private add(name: string): void {
    this.team.members.push(name);
  }

  private ensure(key: string): typeof DEFAULTS {
    if (!this.teams.has(key)) this.teams.set(key, { ...DEFAULTS });
    return this.teams.get(key)!;
  }
}
