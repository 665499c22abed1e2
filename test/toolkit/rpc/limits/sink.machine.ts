import { cmd, event, qry, StateMachine, sub } from 'decoraft';
import { signal, type Steps, Workflow, workflow } from 'decoraft/workflows';
import type { Echo } from './echo.service.js';

/** Something that uses up a limit. */
export interface Action {
  readonly kind: 'nothing' | 'throw' | 'store' | 'schedule' | 'send' | 'publish' | 'signal';
  /** The sink that performs it. Without a key, the pool does. */
  readonly key?: string;
  /** The characters that it stores, sends, signals or publishes, or the timers that it schedules. */
  readonly length?: number;
  /** Only makes the arguments larger. */
  readonly padding?: string;
}

const DAY_MS = 86_400_000;

/** Performs any action for any user. Registered as the single machines `pool` and `paused`. */
export class Pool extends StateMachine {
  static override readonly roles = ['*'];

  private readonly texts: string[] = [];
  private readonly performed = new Map<string, number>();

  @sub onPublished = event<(topic: string) => string>();

  // decoraft-allow deferred-command-public: every route must reach the same command
  @cmd act(action: Action): void {
    const { kind, length = 1 } = action;
    const user = this.context.principal.id;
    const text = 'x'.repeat(length);
    if (kind === 'throw') throw new Error('refused');
    if (kind === 'store') this.texts.push(text);
    if (kind === 'schedule')
      for (let left = length; left > 0; left--) this.schedule(DAY_MS, 'act', { kind: 'nothing' });
    if (kind === 'send') this.send(Pool, 'paused').act({ kind: 'nothing', padding: text });
    if (kind === 'publish') this.onPublished(user).notify(text);
    if (kind === 'signal') this.send(Download, 'downloads', 'shared').note(length);
    this.performed.set(user, this.count(user) + 1);
  }

  @cmd actLater(action: Action): void {
    this.schedule(0, 'act', action);
  }

  @cmd tell(action: Action): void {
    if (action.key === undefined) this.send(Pool, 'pool').act(action);
    else this.send(Sink, 'sinks', action.key).act(action);
  }

  // decoraft-allow deferred-command-public: a user starts the loop
  @cmd loop(): void {
    this.schedule(1, 'loop');
  }

  /** Returns the number of actions of a user that have succeeded here. */
  @qry count(user: string): number {
    return this.performed.get(user) ?? 0;
  }
}

/** The same as the entities `sinks`. */
export class Sink extends Pool {
  static override readonly access = 'everybody';
}

export class Relay extends Workflow {
  static override readonly access = Workflow.starterOnly;

  /** Performs actions as steps, and then performs the action of each signal. */
  @workflow *run(actions: Action[]): Steps<void> {
    for (const action of actions) yield* this.perform(action);
    for (;;) yield* this.perform(yield* this.receive(this.order));
  }

  @signal order(action: Action): Action {
    return action;
  }

  private *perform(action: Action): Steps<void> {
    if (action.key === undefined) yield* this.asSystem.call(Pool, 'pool').act(action);
    else yield* this.call(Sink, 'sinks', action.key).act(action);
  }
}

export class Download extends Workflow {
  static override readonly access = 'everybody';
  static override readonly roles = ['*'];

  /** The run never receives this signal. */
  // decoraft-allow deferred-command-public: every route must reach the same signal
  @signal note(length: number): string {
    return 'x'.repeat(length);
  }

  /** Fetches `count` results of `length` characters from a service. */
  @workflow *run(count: number, length: number): Steps<void> {
    for (let left = count; left > 0; left--) yield* this.service<Echo>('echo').print(length);
  }
}
