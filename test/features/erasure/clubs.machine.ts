import { type AccessRule, cmd, qry, StateMachine } from 'decoraft';
import { type Steps, Workflow, workflow } from 'decoraft/workflows';

/** Bills all its members with a recurring timer, which any of them may start. */
export class Club extends StateMachine {
  static override readonly access: AccessRule<Club> = () => true;
  private readonly cards = new Map<string, string>();
  /** The ID and the roles that each round has run with. */
  private readonly actors: string[] = [];
  private gifts = 0;

  // decoraft-allow deferred-command-public: the tests call it in both ways
  @cmd join(member: string, card: string): void {
    this.cards.set(member, card);
  }

  // decoraft-allow deferred-command-public: the tests call it in both ways
  @cmd open(rounds: number, delayMs: number, kind: 'timer' | 'reserved' | 'message'): void {
    if (kind === 'reserved') this.scheduleReserved(delayMs, 'bill', rounds, delayMs, kind);
    else this.schedule(delayMs, 'bill', rounds, delayMs, kind);
  }

  @cmd({ internal: true }) bill(
    rounds: number,
    delayMs: number,
    kind: 'timer' | 'reserved' | 'message',
  ): void {
    const { id, roles } = this.context.principal;
    const round = this.actors.push([id, ...roles].join());
    for (const [member, card] of this.cards)
      this.send(Bill, 'bills', `${this.key}-${member}-${round}`).start(card, []);
    if (rounds === 1) return;
    if (kind === 'message') this.send(Club, 'clubs', this.key).open(rounds - 1, delayMs, kind);
    else this.open(rounds - 1, delayMs, kind);
  }

  @cmd give(member: string): void {
    this.gifts += 1;
    this.send(Patron, 'patrons', member).deposit(1);
  }

  @cmd copyTo(club: string): void {
    for (const [member, card] of this.cards) this.send(Club, 'clubs', club).join(member, card);
  }

  @cmd collectBy(treasurer: string): void {
    for (const [member, card] of this.cards)
      this.send(Patron, 'patrons', treasurer).order(`by-treasurer-${member}`, card);
  }

  @cmd passTo(owner?: string): void {
    this.declareOwner(owner);
  }

  /** Doubles its timers in each round. */
  // decoraft-allow deferred-command-public: the tests call it in both ways
  @cmd breed(): void {
    this.schedule(10, 'breed');
    this.schedule(10, 'breed');
  }

  @qry read(): { actors: string[]; gifts: number } {
    return { actors: this.actors, gifts: this.gifts };
  }
}

/** Starts one generation of children for each further owner. An empty owner declares none. */
export class Bill extends Workflow {
  static override readonly access = 'everybody';
  static override readonly roles = ['*'];

  // decoraft-allow deferred-command-public: the tests call it in both ways
  @workflow *run(card: string, owners: string[]): Steps<string> {
    if (owners[0]) this.declareOwner(owners[0]);
    if (owners.length > 1) yield* this.child(Bill, 'bills', `${this.key}+`).run(card, owners.slice(1));
    if (card === 'slow') yield* this.sleep(86_400_000);
    if (card === 'account-of-ada') yield* this.call(Patron, 'patrons', 'ada').deposit(1);
    return this.context.principal.id;
  }
}

/** Register it as `bills`. The card names the owner, unless it is empty. */
export class PrivateBill extends Workflow {
  static override readonly access = Workflow.starterOnly;

  @workflow({ roles: [] }) *run(card: string, _owners: string[]): Steps<void> {
    if (card) this.declareOwner(card);
    if (this.key.endsWith('+')) yield* this.sleep(86_400_000);
    else yield* this.child(PrivateBill, 'bills', `${this.key}+`).run('', []);
  }
}

export class Patron extends StateMachine {
  static override readonly access = 'owner';
  private email = '';
  private coins = 0;

  @cmd signUp(email: string): void {
    this.email = email;
    this.send(Claim, 'claims', email).take(this.key);
  }

  // decoraft-allow deferred-command-public: the tests call it in both ways
  @cmd order(run: string, card: string): void {
    this.send(Bill, 'bills', run).start(card, []);
  }

  @cmd pay(to: string, coins: number): void {
    this.send(Patron, 'patrons', to).deposit(coins);
  }

  @cmd({ internal: true }) deposit(coins: number): void {
    if (coins > 100) throw new Error('needs a review');
    this.coins += coins;
  }

  @qry count(): number {
    return this.coins;
  }

  override beforeErasure(): void {
    this.send(Claim, 'claims', this.email || 'none').release(this.key);
    if (this.email === 'throws') throw new Error('a bug');
    while (this.email === 'loops') this.coins += 1;
  }
}

export class Claim extends StateMachine {
  private holder = '';

  @cmd({ internal: true }) take(user: string): void {
    this.holder ||= user;
  }

  /** Its receipt creates an erased patron again. */
  @cmd({ internal: true }) release(user: string): void {
    this.destroy();
    this.send(Patron, 'patrons', user).deposit(0);
  }

  @qry read(): string {
    return this.holder;
  }
}
