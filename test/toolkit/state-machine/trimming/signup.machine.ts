import { type Steps, workflow, Workflow } from 'decoraft/workflows';
import { Account } from './account.machine.js';
import type { Directory } from './directory.service.js';
import { createUser, NameTaken, type Profile } from './user.js';

export class Signup extends Workflow {
  static readonly entities = 'signups';

  @workflow *run(name: string): Steps<Profile> {
    yield* this.sleep(0);
    return createUser(name);
  }
}

export class Claim extends Workflow {
  static readonly entities = 'claims';

  /** @throws {NameTaken} */
  @workflow *run(isOwn: boolean): Steps<void> {
    if (isOwn) throw new NameTaken(createUser('Ada'));
    yield* this.call(Account, 'ada').claimSilently();
  }
}

/** Returns the data of the errors of its steps as it has received them. */
export class ErrorAudit extends Workflow {
  static readonly entities = 'errorAudits';

  @workflow *run(): Steps<unknown[]> {
    const steps = [
      () => this.call(Account, 'ada').claim(),
      () => this.query(Account, 'ada').checkName(),
      () => this.child(Claim).run(true),
      () => this.service<Directory>('directory').claim(),
    ];
    const received: unknown[] = [];
    for (const step of steps) {
      try {
        yield* step();
      } catch (error) {
        received.push(Object(error).data.data);
      }
    }
    return received;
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
