import { cmd, event, index, qry, ref, StateMachine, sub, type Unchecked } from 'decoraft';
import { createUser, type Profile } from './user.js';

/** The methods that return `unknown` show what their own code has received. */
export class Account extends StateMachine {
  static readonly entities = 'accounts';
  static override readonly access = 'everybody';

  private user = createUser('');

  @sub onRenamed = event<() => Profile>();
  @sub onGreeted = event<(profile: Pick<Profile, 'name'>) => number>();

  @cmd rename(name: string): Profile {
    this.user.name = name;
    this.onRenamed().notify(this.user);
    this.onGreeted(this.user).notify(1);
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

  @index byName(): { key: string; value: Profile } {
    return { key: this.user.name, value: this.user };
  }
}
