import {
  type AccessRule,
  cmd,
  event,
  index,
  type IndexEntries,
  qry,
  ref,
  StateMachine,
  sub,
  table,
} from 'decoraft';

export class Purse extends StateMachine {
  static override readonly access = 'owner';

  private cents = 0;
  protected memo = '';
  private bookings = table<number, number>();

  @sub onBooked = event<() => number>();

  @cmd pay(to: string, cents: number): void {
    this.book(-cents);
    ref.asSystem(Purse, 'purses', to).book(cents);
  }

  @cmd payChecked(to: string, cents: number): void {
    this.book(-cents);
    ref(Purse, 'purses', to).book(cents);
  }

  @cmd payIfPossible(to: string, cents: number, excuse?: string): void {
    try {
      this.pay(to, cents);
    } catch (cause) {
      if (excuse !== undefined) throw new Error(excuse, { cause });
    }
  }

  @cmd payAll(count: number): void {
    for (let at = 0; at < count; at++) this.pay(`payee ${at}`, 0);
  }

  @cmd relay(hops: number): void {
    if (hops > 0) ref.asSystem(Purse, 'purses', `hop ${hops}`).relay(hops - 1);
  }

  @cmd book(cents: number): void {
    this.cents += cents;
    this.bookings.set(this.bookings.size, cents);
    this.onBooked().notify(cents);
    if (this.cents < 0) throw Object.assign(new Error('not enough money'), { code: 'Overdrawn' });
    if (this.cents > 1_000) throw Object.assign(new Error('the purse is full'), { code: 'Full' });
  }

  @cmd note(memo: string): void {
    this.memo = memo;
  }

  @cmd noteFor(keys: string[], memo: string): void {
    for (const key of keys) ref.asSystem(Purse, 'purses', key).note(memo);
  }

  @cmd shift(to: string, cents: number): void {
    this.cents -= cents;
    ref.asSystem(Purse, 'purses', to).adjust(cents);
  }

  @cmd({ internal: true }) adjust(cents: number): void {
    this.cents += cents;
  }

  @qry balance(): number {
    return this.cents;
  }

  @qry booking(number: number): number | undefined {
    return this.bookings.get(number);
  }

  @qry sum(keys: string[]): number {
    return keys.reduce((sum, key) => sum + ref(Purse, 'purses', key).balance(), 0);
  }

  @qry cheat(): void {
    ref.asSystem(Purse, 'purses', 'other').book(1);
  }
}

export class Member extends StateMachine {
  static override readonly access = 'everybody';
  static override readonly roles = ['*'];

  private name = '';
  private skills: string[] = [];

  @index({ unique: true }) byName(): { key: string } | undefined {
    return this.name === '' ? undefined : { key: this.name };
  }

  @index({ access: 'everybody', countPrefix: 1 }) bySkill(): IndexEntries<[string, string], string> {
    return { keys: this.skills.map((skill) => [skill, this.key]), value: this.key };
  }

  @cmd rename(name: string): void {
    this.name = name;
  }

  @cmd learn(skills: string[]): void {
    this.skills = skills;
  }

  @cmd swapNames(other: string): void {
    const member = ref(Member, 'members', other);
    const { name } = member.card();
    member.rename(this.name);
    this.name = name;
  }

  @cmd leave(): void {
    this.destroy();
  }

  @qry card(): { name: string; skills: string[] } {
    return { name: this.name, skills: this.skills };
  }
}

export class Team extends StateMachine {
  private members = new Set<string>();

  @cmd setMember(id: string, isMember: boolean): void {
    if (isMember) this.members.add(id);
    else this.members.delete(id);
  }

  @qry has(id: string): boolean {
    return this.members.has(id);
  }
}

/** Its key begins with the key of its team. */
export class Sheet extends StateMachine {
  static override readonly access: AccessRule<Sheet> = (caller, key) =>
    ref(Team, 'teams', key.split('/')[0]!).has(caller.id);

  private text = '';

  @sub onWritten = event<() => string>();

  @cmd write(text: string): void {
    this.text = text;
    this.onWritten().notify(text);
  }

  @qry read(): string {
    return this.text;
  }
}

/** A single machine. */
export class Office extends StateMachine {
  static override readonly roles = ['*'];

  protected kept: unknown;

  @qry experts(skill: string): string[] {
    const { items } = ref(Member, 'members').bySkill({ prefix: [skill], limit: 20 });
    return items.map(({ value }) => ref(Member, 'members', value).card().name);
  }

  @qry headcount(skill: string): number {
    return ref(Member, 'members').bySkill.count([skill]);
  }

  @qry knows(member: string): boolean {
    return ref.exists(Member, 'members', member);
  }

  @qry findByName(name: string): string | undefined {
    return ref(Member, 'members').byName({ prefix: name, limit: 1 }).items[0]?.entity;
  }

  @qry peek(purse: string): number | string {
    try {
      return ref(Purse, 'purses', purse).balance();
    } catch {
      return 'private';
    }
  }

  @cmd train(members: string[], skill: string): { count: number; experts: string[] } {
    for (const member of members) ref(Member, 'members', member).learn([skill]);
    const page = ref(Member, 'members').bySkill({ prefix: [skill], limit: 3, count: true });
    return { count: page.count!, experts: page.items.map(({ entity }) => entity) };
  }

  @cmd renameAll(members: string[], name: string): string[] {
    for (const member of members) ref(Member, 'members', member).rename(name);
    return members.map((member) => ref(Member, 'members', member).card().name);
  }

  @cmd spoil(member: string): string[] {
    ref(Member, 'members', member).card().skills.push('stolen');
    return ref(Member, 'members', member).card().skills;
  }

  @cmd keep(member: string): void {
    this.kept = ref(Member, 'members', member);
  }

  @cmd callWrongly(machine: string, key: string): void {
    ref(Member, machine, key).leave();
  }
}
