import { cmd, index, StateMachine } from 'decoraft';
import { type Steps, Workflow, workflow } from 'decoraft/workflows';

export class Memo extends StateMachine {
  static override readonly access = 'everybody';
  private author = '';

  @index({ access: 'owner' }) byAuthor(): { key: string } {
    return { key: this.author };
  }

  @cmd({ roles: ['*'] }) sign(): void {
    this.author = this.context.principal.id;
  }
}

export class Greeting extends Workflow {
  static override readonly access = Workflow.starterOnly;

  @workflow *run(): Steps<string> {
    yield* this.sleep(1);
    return `hello ${this.context.principal.id}`;
  }
}
