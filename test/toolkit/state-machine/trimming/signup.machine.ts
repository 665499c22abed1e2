import { type Steps, workflow, Workflow } from 'decoraft/workflows';
import { Account } from './account.machine.js';
import type { Directory } from './directory.service.js';
import { createUser, type Profile } from './user.js';

export class Signup extends Workflow {
  static readonly entities = 'signups';

  @workflow *run(name: string): Steps<Profile> {
    yield* this.sleep(0);
    return createUser(name);
  }
}

/** Returns the results of its steps as it has received them. */
export class Audit extends Workflow {
  static readonly entities = 'audits';

  @workflow *run(): Steps<unknown[]> {
    return [
      yield* this.call(Account, 'ada').rename('Ada'),
      yield* this.query(Account, 'ada').profile(),
      yield* this.child(Signup).run('Ada'),
      yield* this.service<Directory>('directory').findRated(),
    ];
  }
}
