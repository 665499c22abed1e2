import { describe, expect, it } from 'vitest';
import { ActiveReplica } from '../../../../test/support/active-replica.js';
import { defineMigration } from '../../../../test/support/releases.js';
import { cmd, defineOperations, derived, StateMachine } from '../../src/state-machine/index.js';
import { jsonCodec, createTable } from './fixtures.js';

type MachineClass<Instance> = new () => Instance;

function register<Instance extends StateMachine>(
  machine: MachineClass<Instance>,
  table = createTable('Things', {}),
) {
  defineOperations(machine, table);
  const replica = new ActiveReplica(jsonCodec);
  const instance = new machine();
  replica.register('things', instance);
  return { replica, instance };
}

class Index extends StateMachine {
  readonly owners = new Map<string, string>();
  @derived readonly byOwner = new Map<string, string[]>();
  @derived() total = 0;
  @derived cache: WeakMap<object, string> = new WeakMap();

  put(key: string, owner: string): void {
    this.owners.set(key, owner);
    this.#note(key, owner);
  }

  override restored(): void {
    // Only adds entries: Decoraft must have reset the field before.
    for (const [key, owner] of this.owners) this.#note(key, owner);
  }

  #note(key: string, owner: string): void {
    this.total += 1;
    this.byOwner.set(owner, [...(this.byOwner.get(owner) ?? []), key]);
  }
}

describe('a derived field', () => {
  it('is not part of snapshots and hashes, whatever it holds', () => {
    const [one, other] = [register(Index), register(Index)];
    for (const { instance } of [one, other]) instance.put('a', 'ann');
    other.instance.byOwner.clear();
    other.instance.total = 77;
    other.instance.cache = new WeakMap([[{}, 'x']]);
    expect(other.replica.snapshot()).toEqual(one.replica.snapshot());
    expect(other.replica.stateHash()).toBe(one.replica.stateHash());
    other.instance.owners.set('a', 'bob');
    expect(other.replica.stateHash()).not.toBe(one.replica.stateHash());
  });

  it('is recomputed by restored(), in new and in running replicas', () => {
    const source = register(Index);
    source.instance.put('a', 'ann');
    source.instance.put('b', 'ann');
    const [fresh, used] = [register(Index), register(Index)];
    used.instance.put('z', 'zoe');
    const { cache } = used.instance;
    for (const { instance, replica } of [fresh, used]) {
      replica.restore(source.replica.snapshot());
      expect(instance.byOwner).toEqual(new Map([['ann', ['a', 'b']]]));
      expect(instance.total).toBe(2);
    }
    expect(used.instance.cache).toBe(cache);
  });

  it('may have been a state field in the previous version', () => {
    class Earlier extends StateMachine {
      owners = new Map([['a', 'ann']]);
      byOwner = 'stale';
      total = -1;
      cache = 'stale';
    }
    class Later extends Index {}
    const earlier = register(Earlier).replica.snapshot();
    defineOperations(Later, createTable('Things', {}));
    defineMigration(Later, Earlier, { dropped: ['byOwner', 'total', 'cache'] });
    const target = { instance: new Later(), replica: new ActiveReplica(jsonCodec) };
    target.replica.register('things', target.instance);
    const { upgrades } = target.replica;
    target.replica.restore(earlier);
    Array.from(upgrades.activate({ ...upgrades.createFirstProposal(), onlyFirst: false }, 0, 0));
    expect(target.instance.byOwner).toEqual(new Map([['ann', ['a']]]));
    expect(target.instance.total).toBe(1);
    expect(target.instance.cache).toBeInstanceOf(WeakMap);
  });

  it('keeps objects shared with another derived field', () => {
    class Shared extends StateMachine {
      @derived one: number[] = [];
      @derived other = { one: this.one };
      override restored(): void {
        this.one.push(1);
      }
    }
    const { instance, replica } = register(Shared);
    replica.restore(register(Shared).replica.snapshot());
    expect(instance.other.one).toEqual([1]);
    expect(instance.other.one).toBe(instance.one);
  });

  it('requires a restored() method', () => {
    class Things extends StateMachine {
      @derived index = new Map();
    }
    expect(() => register(Things)).toThrow(
      'InvalidArgument: Things.index is derived, but the class has no restored() method to recompute it',
    );
    class Own extends StateMachine {
      @derived index = new Map();
      override snapshot(): unknown {
        return 1;
      }
      override restore(): void {}
    }
    expect(() => register(Own)).not.toThrow();
  });

  it('must be a field', () => {
    class Method extends StateMachine {
      override restored(): void {}
      index(): void {}
    }
    derived(Method.prototype, 'index');
    expect(() => register(Method)).toThrow('Method.index is decorated with @derived but is not a field');
    class Command extends StateMachine {
      override restored(): void {}
      @cmd index(): void {}
    }
    derived(Command.prototype, 'index');
    expect(() => register(Command, createTable('Command', { index: ['cmd'] }))).toThrow(
      'Command.index is decorated twice',
    );
  });

  it('cannot also be an operation', () => {
    expect(() => register(Index, createTable('Index', { total: ['cmd'] }))).toThrow(
      'Index.total is in the generated table but not decorated',
    );
  });
});
