import { SUBSCRIPTIONS_NAME } from '../../protocol/index.js';
import type { AccessRules, RpcServer } from '../../rpc/server/index.js';
import {
  assertAccessDeclared,
  getDefinition,
  getHostedOperations,
  getRoles,
  type StateMachine,
} from '../../state-machine/index.js';
import { SubscriptionsMachine } from '../../state-machine/features/named/index.js';
import type { ServedGroup } from '../group/node-groups.js';

/** Returns the roles of a method, including those from the options of the node. */
function findRoles(
  { defaultRoles, roles = {} }: AccessRules,
  name: string,
  machine: StateMachine,
  method: string,
): readonly string[] | undefined {
  return roles[`${name}.${method}`] ?? getRoles(machine, method) ?? roles[name] ?? defaultRoles;
}

/** Throws like `assertAccessDeclared`, for the roles that the options of the node add. */
export function checkOpenEntities(rules: AccessRules, groups: Iterable<ServedGroup>): void {
  for (const [name, machine] of [...groups].flatMap((group) => [...group.machines]))
    assertAccessDeclared(machine, (method) => findRoles(rules, name, machine, method));
}

/**
 * Returns a warning for each class with `access = 'everybody'` that has methods without roles. It is not an error,
 * because users may only be meant to reach the class through `ref` or the steps of a workflow.
 */
export function* checkSharedMachines(rules: AccessRules, groups: Iterable<ServedGroup>): Iterable<string> {
  for (const [name, machine] of new Map([...groups].flatMap((group) => [...group.machines]))) {
    if ((machine.constructor as typeof StateMachine).access !== 'everybody') continue;
    const closed = getDefinition(machine.constructor)
      .table.operations.filter(
        (operation) => !operation.internal && !findRoles(rules, name, machine, operation.name),
      )
      .map((operation) => operation.name);
    if (closed.length === 0) continue;
    yield (
      `${name} has access = 'everybody', but no user may call its methods without roles: ${closed.join(', ')}; ` +
      "add `static override readonly roles = ['*']` to the class to admit all users, or `roles = []` to admit none"
    );
  }
}

/**
 * Returns a warning for each key of the option `roles` that has no effect. These are not errors: a group may
 * start later, and another build may have the method.
 */
export function* checkRoles(
  keys: readonly string[],
  server: RpcServer,
  groups: Iterable<ServedGroup>,
): Iterable<string> {
  const machines = new Map([...groups].flatMap((group) => [...group.machines]));
  machines.set(SUBSCRIPTIONS_NAME, new SubscriptionsMachine());
  const services = new Map(server.services().map(({ methods, name }) => [name, methods]));
  const listMethods = (target: string): readonly string[] | undefined => {
    const machine = machines.get(target);
    return (machine ? getHostedOperations(machine).operations : services.get(target))?.map(
      ({ name }) => name,
    );
  };
  const findProblem = (key: string): string | undefined => {
    const machine = machines.get(key);
    if (machine && listMethods(key)?.every((name) => getRoles(machine, name)))
      return `all its methods declare roles; replace them one by one, with keys like '${key}.METHOD'`;
    if (listMethods(key)) return undefined;
    const target = key.replace(/\.[^.]*$/, '');
    const methods = listMethods(target);
    if (!methods) return `this node has no machine or service ${target}; check the name`;
    return methods.includes(key.slice(target.length + 1)) ? undefined : `use one of ${methods.join(', ')}`;
  };
  for (const key of keys) {
    const problem = findProblem(key);
    if (problem) yield `roles['${key}'] has no effect: ${problem}`;
  }
}
