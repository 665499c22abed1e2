// expect: impure-shared at line 14
// expect: impure-shared at line 22
// expect: impure-shared at line 27
import { cmd, StateMachine } from 'decoraft';

const DEFAULTS = { title: 'New', members: [] as string[] };
const TITLES: Record<string, string> = { en: 'New' };

export class Shared2 extends StateMachine {
  static readonly $withoutRollback = true;
  private team = { ...DEFAULTS };
  private teams = new Map<string, typeof DEFAULTS>();

  private first = { ...DEFAULTS };

  constructor() {
    super();
    this.first.members.push('owner');
  }

  @cmd create(key: string): void {
    this.teams.set(key, { ...DEFAULTS });
    this.teams.set(key, { ...DEFAULTS, members: [...DEFAULTS.members] });
  }

  @cmd translate(language: string): void {
    this.team.title = TITLES[language] ?? DEFAULTS.title;
  }
}
