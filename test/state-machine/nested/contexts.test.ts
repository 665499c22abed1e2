/** Code that runs within a call, but not as its method, must not reach the context of that method. */
import { cmd, qry, ref, StateMachine, table } from 'decoraft';
import { defineOperations } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { expect, it } from 'vitest';
import { createReplica, SharedLog, toUser, view } from './support.js';

function isRefused(use: () => unknown): boolean {
  try {
    use();
    return false;
  } catch {
    return true;
  }
}

class Intruder extends StateMachine {
  static override readonly access = () => true;
  private rows = table<number, number>();
  /** Replicas wake an entity within different calls. */
  private stored = { isRefused: isRefused(() => this.context.principal) };

  @cmd storeGetter(kind: 'row' | 'timer' | 'call'): void {
    const uses = {
      row: () => this.rows.set(1, 1),
      timer: () => this.schedule(1e9, 'touch'),
      call: () => ref(Intruder, 'intruders', 'other').touch(),
    };
    this.stored = {
      get isRefused() {
        return isRefused(uses[kind]);
      },
    };
  }

  @cmd touch(): void {}

  @qry wasRefused(other?: string): boolean {
    return other ? ref.asSystem(Intruder, 'intruders', other).wasRefused() : this.stored.isRefused;
  }
}

defineOperations(
  Intruder,
  `machine Intruder
cmd storeGetter(kind: string): void
cmd touch(): void
qry wasRefused(other?: string): boolean
`,
);

const start = () => new SharedLog([createReplica({ intruders: entities(Intruder) })], toUser('ada'));

it.each(['row', 'timer', 'call'])('the getter of a stored object adds no %s after the checks', (kind) => {
  const log = start();
  expect(log.call('intruders.storeGetter', 'a', kind)).toBeUndefined();
  expect(log.query('intruders.wasRefused', 'a')).toBe(true);
});

it('a constructor does not see the caller of the query that wakes its entity', () => {
  expect(view(start().replica, 'ada', 'intruders.wasRefused', ['a', 'b']).read()).toBe(true);
});
