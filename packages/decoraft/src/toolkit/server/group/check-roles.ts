import { DecoraftError, isTrusted } from '../../base/index.js';
import { listLinks, operationId, UNKNOWN_LINK } from '../../protocol/index.js';
import { type AccessRules, resolveRoles, type RpcServer } from '../../rpc/server/index.js';
import {
  assertAccessDeclared,
  getDefinition,
  isEntities,
  getHostedOperations,
  getRoles,
  type StateMachine,
} from '../../state-machine/index.js';
import type { ServedGroup } from './feature.js';

/** Returns the roles of a method, including those from the options of the node. */
function findRoles(
  rules: AccessRules,
  name: string,
  machine: StateMachine,
  method: string,
): readonly string[] | undefined {
  return resolveRoles(rules, { target: name, method }, getRoles(machine, method));
}

/** Throws like `assertAccessDeclared`, for the roles that the options of the node add. */
export function checkOpenEntities(rules: AccessRules, groups: Iterable<ServedGroup>): void {
  for (const [name, machine] of [...groups].flatMap((group) => [...group.machines]))
    assertAccessDeclared(machine, (method) => findRoles(rules, name, machine, method));
}

/**
 * `ref` runs on every replica and in each replay, so the options of one node cannot decide on it.
 *
 * @throws DecoraftError `InvalidArgument` if they would give a user's direct call another verdict than `ref` does.
 */
export function checkLinkedRoles(rules: AccessRules, groups: Iterable<ServedGroup>): void {
  for (const group of groups)
    for (const [name, machine] of group.machines)
      for (const method of listLinkedMethods(machine, group)) {
        const declared = formatUserRoles(getRoles(machine, method));
        const configured = formatUserRoles(findRoles(rules, name, machine, method));
        if (configured === declared) continue;
        throw new DecoraftError(
          'InvalidArgument',
          `the option roles or defaultRoles gives ${name}.${method} the roles ${configured}, but a machine calls it with ref, ` +
            `which only checks the roles in the class; declare them in ${machine.constructor.name} instead`,
        );
      }
}

/** Returns the methods and indexes of a machine that both clients and a `ref` of its group may call. */
function listLinkedMethods(machine: StateMachine, { machines }: ServedGroup): readonly string[] {
  if (!isEntities(machine)) return [];
  const { table } = getDefinition(machine.constructor);
  const links = [...machines]
    .flatMap(([, caller]) => listLinks(getDefinition(caller.constructor).table))
    .filter(({ receiver }) => receiver === table.machine || receiver === UNKNOWN_LINK);
  return table.operations
    .filter(({ internal, kind }) => !internal && kind !== 'sub')
    .filter(({ id }) => links.some(({ method }) => method === UNKNOWN_LINK || operationId(method) === id))
    .map(({ name }) => name);
}

function formatUserRoles(roles: readonly string[] = []): string {
  return JSON.stringify(roles.filter((role) => !isTrusted(role)).toSorted());
}

/**
 * Returns a warning for each class with `access = 'everybody'` that has methods without roles. It is not an error,
 * because users may only be meant to reach the class through `ref.asSystem` or the steps of a workflow.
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
  owners: readonly Pick<ServedGroup, 'machines'>[],
): Iterable<string> {
  const machines = new Map(owners.flatMap((owner) => [...owner.machines]));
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
