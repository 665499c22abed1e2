import { type AccessRule, cmd, event, qry, StateMachine, sub } from 'decoraft';

export class Pouch extends StateMachine {
  static override readonly access = 'owner';
  private balance = 10;

  @sub onCredit = event<() => number>();

  @cmd pay(to: string): void {
    this.balance -= 1;
    this.send(Pouch, 'pouches', to).credit(1);
  }

  @cmd({ internal: true }) credit(amount: number): void {
    this.balance += amount;
    this.onCredit().notify(amount);
  }

  @qry get(): number {
    return this.balance;
  }
}

/** Open to all until it has a member. */
export class Club extends StateMachine {
  static override readonly access: AccessRule<Club> = ({ id, roles }, _key, club) =>
    club.members.size === 0 || club.members.has(id) || roles.includes('warden');

  private members = new Set<string>();
  private last = '';

  @sub onSaid = event<() => string>();

  @cmd admit(...members: string[]): void {
    this.members = new Set(members);
  }

  @cmd say(text: string): void {
    this.onSaid().notify((this.last = text));
  }

  @cmd dissolve(): void {
    this.say('goodbye');
    this.destroy();
  }

  @qry read(): string {
    return this.last;
  }
}

export class Invitations extends StateMachine {
  static override readonly roles = ['*'];
  private codes = new Map<string, string>();

  @cmd create(): string {
    const { principal, randomUUID } = this.context;
    return this.codes.set(principal.id, randomUUID()).get(principal.id)!;
  }

  @qry mine(): string {
    return this.codes.get(this.context.principal.id) ?? 'none';
  }
}
