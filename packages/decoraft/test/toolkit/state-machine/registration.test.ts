import { describe, expect, it } from 'vitest';
import { ActiveReplica } from '../../../../../test/support/active-replica.js';
import {
  cmd,
  defineOperations,
  event,
  qry,
  StateMachine,
  sub,
} from '../../../src/toolkit/state-machine/index.js';
import { jsonCodec, createTable } from './fixtures.js';

function register(machine: StateMachine, name = 'things'): void {
  new ActiveReplica(jsonCodec).register(name, machine);
}

class Sound extends StateMachine {
  @sub onAdded = event<() => number>();
  @cmd add(): void {}
  @cmd() addMore(): void {}
  @qry({ consistency: 'linearizable' }) count(): number {
    return 1;
  }
}
defineOperations(
  Sound,
  createTable('Sound', { onAdded: ['sub'], add: ['cmd'], addMore: ['cmd'], count: ['qry'] }),
);

describe('a machine', () => {
  it('that is valid can be registered under several names', () => {
    const replica = new ActiveReplica(jsonCodec);
    replica.register('one', new Sound());
    replica.register('two', new Sound());
  });

  it('whose subclass overrides a method with the same decorator is valid', () => {
    class Derived extends Sound {
      @cmd override add(): void {}
    }
    defineOperations(
      Derived,
      createTable('Derived', { onAdded: ['sub'], add: ['cmd'], addMore: ['cmd'], count: ['qry'] }),
    );
    register(new Derived());
  });
});

describe('registration reports mistakes by class and member', () => {
  it('two decorators on one method', () => {
    class Doubled extends StateMachine {
      @cmd @qry read(): void {}
    }
    expect(() => register(new Doubled())).toThrow('Doubled.read is decorated twice: @qry and @cmd');
  });

  it('another kind in a subclass', () => {
    class Base extends StateMachine {
      @cmd act(): void {}
    }
    class Changed extends Base {
      @qry override act(): void {}
    }
    expect(() => register(new Changed())).toThrow('Changed.act is decorated twice: @qry and @cmd');
  });

  it('an async command', () => {
    class Waiting extends StateMachine {
      @cmd async wait(): Promise<void> {}
    }
    expect(() => register(new Waiting())).toThrow('Waiting.wait is async');
  });

  it('a generator as a query', () => {
    class Listing extends StateMachine {
      @qry *list(): Generator<number> {
        yield 1;
      }
    }
    expect(() => register(new Listing())).toThrow('Listing.list is async');
  });

  it('an event without @sub', () => {
    class Stray extends StateMachine {
      onThing = event<() => void>();
    }
    expect(() => register(new Stray())).toThrow(
      'Stray.onThing holds an event but is not decorated with @sub',
    );
  });

  it('@sub without an event', () => {
    class Empty extends StateMachine {
      @sub onThing = 5;
    }
    expect(() => register(new Empty())).toThrow('Empty.onThing is decorated with @sub but is not an event');
  });

  it('an event with admit, which a machine would never call', () => {
    class Guarded extends StateMachine {
      @sub onThing = event<() => void>({ admit: () => false });
    }
    expect(() => register(new Guarded())).toThrow(
      'Guarded.onThing passes options to event(), but only a service',
    );
  });

  it('a class that was never generated', () => {
    class Fresh extends StateMachine {
      @cmd act(): void {}
    }
    expect(() => register(new Fresh())).toThrow('Fresh has no operation table; run `decoraft generate`');
    expect(() => register(Fresh as never)).toThrow('Fresh is a class, not an instance; write new Fresh()');
  });

  it('an outdated table, either way', () => {
    class Grown extends StateMachine {
      @cmd old(): void {}
      @cmd young(): void {}
    }
    defineOperations(Grown, createTable('Grown', { old: ['cmd'] }));
    expect(() => register(new Grown())).toThrow('Grown.young is @cmd here but not in the generated table');
    class Shrunk extends StateMachine {
      @cmd old(): void {}
    }
    defineOperations(Shrunk, createTable('Shrunk', { old: ['cmd'], gone: ['cmd'] }));
    expect(() => register(new Shrunk())).toThrow('Shrunk.gone is in the generated table but not decorated');
  });

  it('two machines with the same ID', () => {
    const replica = new ActiveReplica(jsonCodec);
    replica.register('one', new Sound());
    expect(() => replica.register('one', new Sound())).toThrow('a machine named one is already registered');
  });
});
