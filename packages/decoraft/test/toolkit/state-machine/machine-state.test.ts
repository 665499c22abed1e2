import { describe, expect, it } from 'vitest';
import { ActiveReplica } from '../../../../../test/support/active-replica.js';
import type { OperationTable } from '../../../src/toolkit/protocol/index.js';
import {
  cmd,
  defineOperations,
  event,
  type Replica,
  StateMachine,
  sub,
} from '../../../src/toolkit/state-machine/index.js';
import { jsonCodec, createTable } from './fixtures.js';
import { encodeState } from '../../../src/toolkit/state-machine/fields/encoder.js';
import { decodeMachineState } from '../../../src/toolkit/state-machine/fields/machine-state.js';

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
    const { replica } = register(Loud, createTable('Loud', { onSaid: ['sub'] }));
    const machine = [...replica.machines.registered()].at(0)!;
    const forged = encodeState(Object.fromEntries([[name, 1]]), 'forged');
    expect(() => decodeMachineState(machine, forged)).toThrow(
      `Corrupted: the state of machine things ${message}`,
    );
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

  it('a value whose copy would behave differently', () => {
    refused(
      class extends StateMachine {
        whole = new Uint8Array(8);
        half = this.whole.subarray(4);
      },
    ).toThrow('things.whole shares memory with another part of the state');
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

  it('hooks that are decorated or async', () => {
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
  });
});
