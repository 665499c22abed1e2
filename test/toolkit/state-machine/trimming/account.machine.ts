import { cmd, event, index, qry, ref, StateMachine, sub, type Unchecked } from 'decoraft';
import { type Card, Closed, createCard, createUser, NameTaken, type Profile } from './user.js';

/** The methods that return `unknown` show what their own code has received. */
export class Account extends StateMachine {
  static readonly entities = 'accounts';
  static override readonly access = 'everybody';

  private user = createUser('');

  @sub onRenamed = event<() => Profile>();
  @sub onGreeted = event<(profile: Pick<Profile, 'name'>) => number>();

  @sub onCard = event<() => Card>();

  @cmd rename(name: string): Profile {
    this.user.name = name;
    this.onRenamed().notify(this.user);
    this.onGreeted(this.user).notify(1);
    this.onCard().notify(createCard(this.user));
    return this.user;
  }

  @cmd renameOther(key: string, name: string): unknown {
    return ref(Account, key).rename(name);
  }

  @cmd touch(): void {
    const run: () => void = () => this.user;
    return run();
  }

  @qry profile(): Profile {
    return this.user;
  }

  @qry stored(): Unchecked<Profile> {
    return this.user;
  }

  @qry readOther(key: string): unknown {
    return ref(Account, key).profile();
  }

  @qry readIndex(): unknown {
    return ref(Account).byName({ prefix: this.user.name, limit: 1 }).items[0]?.value;
  }

  @qry card(): Card {
    return createCard(this.user);
  }

  @cmd issueCard(): Card {
    return createCard(this.user);
  }

  /** @throws {NameTaken} */
  @cmd claim(): void {
    throw new NameTaken(this.user);
  }

  /** @throws {NameTaken} */
  @qry checkName(): void {
    throw new NameTaken(this.user);
  }

  /** @throws {Closed} */
  @cmd reopen(): void {
    throw Object.assign(new Closed('closed'), { data: this.user });
  }

  @cmd claimSilently(): void {
    throw new NameTaken(this.user);
  }

  @cmd claimOther(key: string): void {
    ref(Account, key).claim();
  }

  /** @throws {NameTaken} */
  @cmd claimOtherSilently(key: string): void {
    ref(Account, key).claimSilently();
  }

  @qry catchOther(key: string): unknown {
    try {
      return ref(Account, key).checkName();
    } catch (error) {
      return Object(error).data.data;
    }
  }

  @index byName(): { key: string; value: Profile } {
    return { key: this.user.name, value: this.user };
  }
}
