import { describe, expect, it } from 'vitest';
import { ActiveReplica } from '../../../../test/support/active-replica.js';
import type { OperationTable } from '../../src/protocol/index.js';
import {
  cmd,
  defineOperations,
  event,
  type Replica,
  StateMachine,
  sub,
} from '../../src/state-machine/index.js';
import { jsonCodec, createTable } from './fixtures.js';

type MachineClass = new () => StateMachine;

const EMPTY: OperationTable = createTable('Things', {});

function register(machine: MachineClass, table = EMPTY): { replica: Replica; instance: StateMachine } {
  defineOperations(machine, table);
  const replica = new ActiveReplica(jsonCodec);
  const instance = new machine();
  replica.register('things', instance);
  return { replica, instance };
}

/** Restores a new instance of `to` from a snapshot of `from`. */
function transfer(from: MachineClass, to: MachineClass, change: (instance: StateMachine) => void = () => {}) {
  const source = register(from);
  change(source.instance);
  const target = register(to);
  target.replica.restore(source.replica.snapshot());
  return target;
}

class Fields extends StateMachine {
  one: unknown = 1;
  two: unknown = new Map();
}

describe('the fields of a machine are its state', () => {
  it('the instance stays the same; missing fields are removed, others are replaced', () => {
    const { instance } = transfer(Fields, Fields, (source) => {
      Object.assign(source, { three: [3], one: undefined });
      delete (source as Partial<Fields>).two;
    });
    expect(instance).toBeInstanceOf(Fields);
    expect(Object.entries(instance)).toEqual([
      ['one', undefined],
      ['three', [3]],
    ]);
  });

  it('in any order: the restored replica encodes to the same bytes', () => {
    const source = register(Fields);
    delete (source.instance as Partial<Fields>).one;
    Object.assign(source.instance, { one: 1 });
    const target = register(Fields);
    target.replica.restore(source.replica.snapshot());
    expect(Object.keys(source.instance)).not.toEqual(Object.keys(target.instance));
    expect(target.replica.stateHash()).toBe(source.replica.stateHash());
  });

  it('fields that share an object still share it, but not with the other replica', () => {
    const shared = { count: 1 };
    const { instance } = transfer(Fields, Fields, (source) => {
      Object.assign(source, { one: shared, two: [shared] });
    });
    const { one, two } = instance as Fields;
    expect((two as unknown[])[0]).toBe(one);
    expect(one).not.toBe(shared);
  });

  it('events are not part of the state and still work', () => {
    class Loud extends StateMachine {
      @sub onSaid = event<() => string>();
      count = 1;
    }
    const table = createTable('Loud', { onSaid: ['sub'] });
    const source = register(Loud, table);
    (source.instance as Loud).count = 7;
    const target = register(Loud, table);
    const { onSaid } = target.instance as Loud;
    target.replica.restore(source.replica.snapshot());
    expect(target.instance).toMatchObject({ count: 7 });
    expect((target.instance as Loud).onSaid).toBe(onSaid);
  });

  it.each<[string, string, string]>([
    ['an event', 'onSaid', 'has a field onSaid, which is a method or event'],
    ['a method', 'say', 'has a field say, which is a method or event'],
    ['the constructor', 'constructor', 'has a field constructor, which is a method or event'],
    ['the prototype', '__proto__', 'has a field __proto__, which is a method or event'],
  ])('a state cannot replace %s', (_, name, message) => {
    class Loud extends StateMachine {
      @sub onSaid = event<() => string>();
      say(): void {}
    }
    class Forged extends StateMachine {
      override snapshot(): unknown {
        return Object.fromEntries([[name, 1]]);
      }
      override restore(): void {}
    }
    const forged = register(Forged).replica.snapshot();
    const target = register(Loud, createTable('Loud', { onSaid: ['sub'] }));
    expect(() => target.replica.restore(forged)).toThrow(`Corrupted: the state of machine things ${message}`);
  });
});

describe('a machine whose state cannot be stored is rejected at registration', () => {
  const refused = (machine: MachineClass, table = EMPTY) => expect(() => register(machine, table));

  it('a function in a field, named by machine and field', () => {
    refused(
      class extends StateMachine {
        helper = () => 1;
      },
    ).toThrow('InvalidArgument: things.helper holds a function, which cannot be stored: make it a method');
  });

  it('a value inside a field, named by its path', () => {
    refused(
      class extends StateMachine {
        cache = { entries: [new WeakMap()] };
      },
    ).toThrow('InvalidArgument: things.cache.entries[0] holds an instance of WeakMap');
  });

  it('a field that hides a method, an accessor, a symbol, a frozen machine', () => {
    class Base extends StateMachine {
      act(): void {}
    }
    const built = (change: (instance: object) => void): MachineClass =>
      class extends Base {
        constructor() {
          super();
          change(this);
        }
      };
    refused(
      built((made) =>
        Object.defineProperty(made, 'act', {
          value: 1,
          enumerable: true,
          writable: true,
          configurable: true,
        }),
      ),
    ).toThrow('things.act hides a member of the class');
    refused(built((made) => Object.defineProperty(made, 'now', { get: () => 1, enumerable: true }))).toThrow(
      'things.now is an accessor or read-only',
    );
    refused(built((made) => Object.assign(made, { [Symbol('x')]: 1 }))).toThrow(
      'things.Symbol(x) has a symbol as its name',
    );
    refused(built(Object.freeze)).toThrow('returned a frozen machine');
  });

  it('later: the snapshot names the field, and the replica continues', () => {
    const { instance, replica } = register(Fields);
    Object.assign(instance, { one: { later: Promise.resolve() } });
    expect(() => replica.snapshot()).toThrow(
      'InvalidArgument: things.one.later holds an instance of Promise',
    );
    expect(() => replica.stateHash()).toThrow('things.one.later');
    replica.skip(1);
    Object.assign(instance, { one: 1 });
    expect(replica.snapshot().length).toBeGreaterThan(0);
  });

  it('hooks that are decorated, async or incomplete', () => {
    class Decorated extends StateMachine {
      @cmd override restore(): void {}
    }
    refused(Decorated, createTable('Decorated', { restore: ['cmd'] })).toThrow(
      'Decorated.restore is called by Decoraft when it restores a snapshot; give the @cmd another name',
    );
    class Ending extends StateMachine {
      @cmd override sessionEnded(): void {}
    }
    refused(Ending, createTable('Ending', { sessionEnded: ['cmd'] })).toThrow(
      'Ending.sessionEnded is called by Decoraft when a session ends; give the @cmd another name',
    );
    class Waiting extends StateMachine {}
    // TypeScript rejects such a method in the class body.
    Object.defineProperty(Waiting.prototype, 'sessionEnded', { value: async () => Promise.resolve() });
    refused(Waiting).toThrow('Waiting.sessionEnded is async: it must be synchronous');
    class Async extends StateMachine {
      override async snapshot(): Promise<unknown> {
        return Promise.resolve(1);
      }
      override restore(): void {}
    }
    refused(Async).toThrow('Async.snapshot is async');
    class Half extends StateMachine {
      override snapshot(): unknown {
        return 1;
      }
    }
    refused(Half).toThrow('Half.snapshot needs a matching restore() method');
    class OtherHalf extends StateMachine {
      override restore(): void {}
    }
    refused(OtherHalf).toThrow('OtherHalf.restore needs a matching snapshot() method');
  });
});

describe("a machine's own snapshot and restore", () => {
  class Own extends StateMachine {
    private readonly hidden = new Map<string, unknown>();
    readonly calls: string[] = [];
    readonly lock = (): void => {};

    override snapshot(): unknown {
      return this.hidden;
    }

    override restore(state: ReadonlyMap<string, unknown>): void {
      this.calls.push(`restore ${state.size}`);
      this.hidden.clear();
      for (const [key, value] of state) this.hidden.set(key, value);
    }

    override restored(): void {
      this.calls.push('restored');
    }

    put(key: string, value: unknown): void {
      this.hidden.set(key, value);
    }
  }

  it('replace the fields, whatever these hold', () => {
    const { instance, replica } = transfer(Own, Own, (source) => (source as Own).put('a', { b: [1n] }));
    expect((instance as Own).calls).toEqual(['restore 0', 'restored', 'restore 1', 'restored']);
    const other = register(Own);
    (other.instance as Own).put('a', { b: [1n] });
    expect(other.replica.stateHash()).toBe(replica.stateHash());
  });

  it('snapshot() must return data', () => {
    const { instance, replica } = register(Own);
    (instance as Own).put('bad', [() => 1]);
    expect(() => replica.snapshot()).toThrow('things.snapshot().get("bad")[0] holds a function');
  });

  it('restore() receives the fields of snapshots taken before it existed', () => {
    class Later extends StateMachine {
      seen: unknown;
      override snapshot(): unknown {
        return {};
      }
      override restore(state: unknown): void {
        this.seen = state;
      }
    }
    expect((transfer(Fields, Later).instance as Later).seen).toEqual({ one: 1, two: new Map() });
  });

  it('the result of snapshot() cannot be restored into fields, unless it is a plain object', () => {
    expect(() => transfer(Own, Fields)).toThrow(
      'Corrupted: the state of machine things is not a plain object of fields',
    );
  });

  it('errors in hooks name the machine and stop the restore', () => {
    class Failing extends Own {
      override restore(): void {
        throw new Error('not today');
      }
    }
    expect(() => transfer(Own, Failing)).toThrow('Internal: things.restore() threw: not today');
    class Promising extends Own {}
    const restore = (): unknown => Promise.reject(new Error('nobody waits'));
    Object.defineProperty(Promising.prototype, 'restore', { value: restore });
    expect(() => transfer(Own, Promising)).toThrow('Internal: things.restore() returned a promise');
    class FailingLater extends Own {
      override restored(): void {
        throw new Error('not ready');
      }
    }
    expect(() => transfer(Own, FailingLater)).toThrow('Internal: things.restored() threw: not ready');
  });

  it('restored() is also called for machines with fields, after everything is restored', () => {
    const seen: unknown[] = [];
    class Derived extends Fields {
      override restored(): void {
        seen.push(this.one, replica.appliedIndex);
      }
    }
    const source = register(Derived);
    (source.instance as Fields).one = 5;
    source.replica.skip(1);
    defineOperations(Derived, EMPTY);
    const replica = new ActiveReplica(jsonCodec);
    replica.register('things', new Derived());
    replica.restore(source.replica.snapshot());
    expect(seen).toEqual([5, 1]);
  });
});
