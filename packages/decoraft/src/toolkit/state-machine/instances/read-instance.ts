/** Creates the `this` of queries, access rules and indexes: see `fields/read-only/read-only-run.ts`. */
import { runUserCode } from '../../base/index.js';
import { isEvent, type Notifier } from '../api/event.js';
import { constructOn, type StateMachine } from '../api/machine.js';
import { TableField } from '../api/table.js';
import { getContext } from '../realm/context.js';
import { findRealm, runPure } from '../realm/realm.js';
import { ALL_KEYS, type Properties } from '../fields/object-graph.js';
import { hasPrivateMethods } from '../fields/private-fields.js';
import { type ReadOnlyOptions, type ReadOnlyRun, runReadOnly } from '../fields/read-only/read-only-run.js';
import { getTable, listTables } from '../fields/table-fields.js';
import type { InstanceObserver } from '../live/reads.js';
import { constructLike } from '../machines/definition.js';
import type { RegisteredMachine } from '../machines/registration.js';

/** Passes `self` to the user's code, and encodes or copies the result. */
export type InstanceReader<Result> = (self: StateMachine, run: ResultUnwrapper) => Result;

type ResultUnwrapper = Pick<ReadOnlyRun, 'unwrapResult'>;

const WITHOUT_VIEWS: ResultUnwrapper = { unwrapResult: (result) => result };

interface ReadOptions extends Pick<ReadOnlyOptions, 'cache' | 'isUnlogged'> {
  /** Whether the code is a proved query, and no command is changing the instance. */
  readonly isProved?: boolean;
}

/**
 * Calls `read` with a view of the instance, perhaps several times. Needs a context of its own. Throws like `runReadOnly`.
 *
 * @param where Names the code in errors.
 */
export function readInstance<Result>(
  machine: RegisteredMachine,
  where: string,
  observer: InstanceObserver | undefined,
  read: InstanceReader<Result>,
  { cache, isProved, isUnlogged }: ReadOptions = {},
): Result {
  const { instance, isTransactional } = machine;
  // A machine without rollback only runs Decoraft's own code, which is trusted not to write. It needs no views.
  if (!isTransactional) return read(instance, WITHOUT_VIEWS);
  // A live query finds its inputs through the views.
  if (isProved && !observer) {
    getContext().hasNoProxies = true;
    return read(instance, WITHOUT_VIEWS);
  }
  return runReadOnly({ where, observer: observer?.objects, cache, isUnlogged, machine }, (run) => {
    const view = new InstanceView(instance, run, observer);
    getContext().reader = view;
    try {
      return hasPrivateMethods(instance)
        ? withConstructedProxy(machine, view, (self) => read(self, run))
        : read(new Proxy<StateMachine>(instance, view), run);
    } finally {
      view.observer = undefined;
    }
  });
}

/** The traps of the proxy that the code receives as `this`. Methods and getters of the instance run on it too. */
class InstanceView implements ProxyHandler<object> {
  readonly instance: StateMachine;
  readonly run: ReadOnlyRun;
  /** `undefined` after the run, because a library may keep the proxy. */
  observer: InstanceObserver | undefined;

  constructor(instance: StateMachine, run: ReadOnlyRun, observer: InstanceObserver | undefined) {
    this.instance = instance;
    this.run = run;
    this.observer = observer;
  }

  get(_target: object, name: string | symbol, receiver: unknown): unknown {
    const { instance, run } = this;
    if (!Object.hasOwn(instance, name)) {
      // Report the read of a missing field too, because a later command may add that field.
      if (!(name in instance)) this.observer?.readField(name);
      return Reflect.get(instance, name, receiver);
    }
    const value = (instance as unknown as Properties)[name];
    if (value instanceof TableField) {
      run.lastTable = String(name);
      // Rows need no views: they are frozen, their dates and bytes are copies, and the store reports each read to live queries.
      return value;
    }
    if (isEvent(value))
      return (): Notifier<unknown> => ({ notify: () => run.refuse(`notify this.${String(name)}`) });
    this.observer?.readField(name, value);
    return typeof value === 'object' ? run.view(value, `this.${String(name)}`) : value;
  }

  has(_target: object, name: string | symbol): boolean {
    this.observer?.readField(name);
    return name in this.instance;
  }

  ownKeys(): (string | symbol)[] {
    this.observer?.readField(ALL_KEYS);
    return Reflect.ownKeys(this.instance);
  }

  getOwnPropertyDescriptor(target: object, name: string | symbol): PropertyDescriptor | undefined {
    this.observer?.readField(name);
    const property = Reflect.getOwnPropertyDescriptor(this.instance, name);
    if (property && 'value' in property) property.value = this.get(target, name, undefined);
    return property;
  }

  set(_target: object, name: string | symbol): never {
    return this.run.refuse(`change this.${String(name)}`);
  }

  defineProperty(target: object, name: string | symbol): never {
    return this.set(target, name);
  }

  deleteProperty(target: object, name: string | symbol): never {
    return this.set(target, name);
  }

  refuseTableWrite(field: object): never {
    const name = listTables(this.instance).find((each) => getTable(this.instance, each) === field);
    return this.run.refuse(
      name === undefined ? 'change a table' : `change the table this.${name}`,
      'move that to a @cmd',
    );
  }

  preventExtensions(): never {
    return this.run.refuse('freeze this');
  }

  setPrototypeOf(): never {
    return this.run.refuse('change this');
  }
}

interface ConstructedProxy {
  readonly proxy: StateMachine;
  /** The handler of the proxy. Each run fills it with the properties of its own view. */
  readonly handler: object;
}

const constructedProxies = new WeakMap<StateMachine, ConstructedProxy>();

/**
 * A `#` method only accepts an object that has passed through the constructor of its class. So for such a class, the
 * constructor runs once more for each instance, on a proxy that all runs then share.
 */
function withConstructedProxy<Result>(
  machine: RegisteredMachine,
  view: InstanceView,
  read: (self: StateMachine) => Result,
): Result {
  const { handler, proxy } = constructedProxies.get(machine.instance) ?? constructProxy(machine);
  // Restore the outer run's view afterwards: through `ref`, a query can reach its own entity again.
  const outer = { ...handler };
  Object.assign(handler, view);
  try {
    return read(proxy);
  } finally {
    Object.assign(handler, outer);
  }
}

function constructProxy({ instance, key }: RegisteredMachine): ConstructedProxy {
  const target = Object.create(Reflect.getPrototypeOf(instance)) as StateMachine;
  // The handler has no traps yet, so the constructor only writes to the new target.
  const handler = { instance, run: undefined, observer: undefined };
  const proxy = new Proxy(target, handler as ProxyHandler<StateMachine>);
  const type = instance.constructor as new () => StateMachine;
  const construct = (): unknown => (key === undefined ? constructLike(instance) : new type());
  constructOn(proxy, () => runPure(findRealm(type), () => runUserCode(construct)));
  for (const name of Reflect.ownKeys(target)) Reflect.deleteProperty(target, name);
  // A proxy may only report a constant property, such as `key` or a table, if its target has that too.
  for (const [name, property] of Object.entries(Object.getOwnPropertyDescriptors(instance)))
    if (!property.configurable) Object.defineProperty(target, name, property);
  Object.setPrototypeOf(handler, InstanceView.prototype);
  constructedProxies.set(instance, { handler, proxy });
  return { handler, proxy };
}
