import { type AccessRule, cmd, type DecoraftError, qry, ref, StateMachine } from 'decoraft';
import { type Steps, Workflow, workflow } from 'decoraft/workflows';

/** Every user but Eve has access. */
export class Binder extends StateMachine {
  static override readonly access: AccessRule<Binder> = (caller) => caller.id !== 'eve';
  private title = '';

  @cmd({ creates: true }) create(title: string): string {
    this.title = title;
    return ref(Binder, 'binders', this.key).read();
  }

  // decoraft-allow deferred-command-public: tests compare the routes of one command
  @cmd rename(title: string): void {
    this.title = title;
  }

  @cmd renameLater(title: string): void {
    this.schedule(1_000, 'rename', title);
  }

  @cmd({ internal: true }) reset(): void {
    this.title = '';
  }

  @cmd({ internal: true, dropIfMissing: true }) touch(): void {
    this.title = 'touched';
  }

  @cmd remove(): void {
    this.destroy();
  }

  @qry read(): string {
    return this.title;
  }
}

/** Calls the binder with the same key. */
export class BinderClerk extends StateMachine {
  static override readonly access: AccessRule<BinderClerk> = (_caller, key, _clerk, { method }) =>
    method !== 'enter' || ref(Binder, 'binders', key).read() === 'public';

  @cmd enter(): void {}

  // decoraft-allow deferred-command-public: tests compare the routes of one command
  @cmd perform(methods: ('create' | 'rename' | 'remove' | 'read')[]): void {
    const binder = ref(Binder, 'binders', this.key);
    for (const method of methods) {
      if (method === 'create' || method === 'rename') binder[method](method);
      else binder[method]();
    }
  }

  @cmd sendRename(): void {
    this.send(Binder, 'binders', this.key).rename('sent');
  }

  @cmd sendPerform(): void {
    this.send(BinderClerk, 'clerks', this.key).perform(['rename']);
  }

  @cmd sendTouch(): void {
    this.send(Binder, 'binders', this.key).touch();
  }

  @cmd sendInspect(): void {
    this.send(BinderClerk, 'clerks', 'inspector').inspect();
  }

  @cmd({ internal: true, dropIfMissing: true }) inspect(): void {
    ref(Binder, 'binders', this.key).read();
  }

  @qry describe(): string {
    try {
      return ref(Binder, 'binders', this.key).read();
    } catch (thrown) {
      return `caught ${(thrown as DecoraftError).code}`;
    }
  }
}

export class BinderReview extends Workflow {
  @workflow *run(kind: 'command' | 'droppable' | 'query'): Steps<string> {
    try {
      if (kind === 'command') yield* this.call(Binder, 'binders', 'a').rename('reviewed');
      else if (kind === 'droppable') yield* this.call(Binder, 'binders', 'a').touch();
      else yield* this.query(Binder, 'binders', 'a').read();
      return 'found';
    } catch (thrown) {
      return (thrown as DecoraftError).message;
    }
  }
}
