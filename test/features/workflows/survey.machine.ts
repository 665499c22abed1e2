import { cmd, qry, StateMachine } from 'decoraft';
import { type Steps, Workflow, workflow } from 'decoraft/workflows';
import { causeBug } from '../../support/bug.js';
import type { Archive } from './survey.service.js';

const recurse = (depth: number): number => recurse(depth + 1) + 1;

export class Tally extends StateMachine {
  private count = 0;

  @cmd({ internal: true }) add(): void {
    this.count += 1;
  }

  @qry({ internal: true }) read(how: string): string {
    if (how === 'rejects') throw Object.assign(new Error('it is closed'), { code: 'closed' });
    if (how === 'bug') causeBug('secret');
    if (how === 'recursion') return String(recurse(0));
    if (how === 'large') return 'secret'.repeat(50_000);
    if (how === 'function') return recurse as never;
    return `${this.count} for ${this.context.principal.id}`;
  }
}

export class OwnTally extends Tally {
  static override readonly access = 'owner';
}

export class Survey extends Workflow {
  static override readonly access = 'everybody';
  static override readonly roles = ['*'];

  @workflow *run(how: string, machine: string, key?: string): Steps<string> {
    if (how === 'adds') yield* this.asSystem.call(Tally, machine, key).add();
    if (how === 'guarded') return yield* this.query(Tally, machine, key).read(how);
    return yield* this.asSystem.query(Tally, machine, key).read(how === 'NaN' ? (NaN as never) : how);
  }
}

export class Lookup extends Workflow {
  @workflow *run(how: string): Steps<string> {
    const archive = this.service<Archive>(how === 'unknown service' ? 'typo' : 'archive');
    const method = (how === 'unknown method' ? 'typo' : 'fetch') as 'fetch';
    const page = how === 'wrong argument' ? ('secret' as never) : 1;
    return (yield* archive[method](how, how === 'NaN' ? NaN : page)).text;
  }
}
