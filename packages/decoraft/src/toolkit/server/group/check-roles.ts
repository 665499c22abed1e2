import { type Access, ADMIN_ROLE, BACKEND_ROLE, DecoraftError, isTrusted } from '../../base/index.js';
import { listLinks, operationId, UNKNOWN_LINK } from '../../protocol/index.js';
import {
  type AccessRules,
  ACT_AS,
  resolveRoles,
  type RpcServer,
  takesConfiguredRoles,
} from '../../rpc/server/index.js';
import {
  assertAccessDeclared,
  getDefinition,
  isEntities,
  getHostedOperations,
  getOperationRoles,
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

/** A method that clients may call, with the roles that it declares. */
interface DeclaredMethod {
  readonly name: string;
  readonly access: Access;
}

/** The methods of a node by target. A service, and machines of several groups, may share a name. */
export type MethodsByTarget = ReadonlyMap<string, readonly DeclaredMethod[]>;

export function listMethodsByTarget(
  server: RpcServer,
  owners: readonly Pick<ServedGroup, 'machines'>[],
): MethodsByTarget {
  const byTarget = new Map<string, DeclaredMethod[]>();
  const add = (target: string, methods: readonly DeclaredMethod[]): void => {
    byTarget.getOrInsert(target, []).push(...methods);
  };
  for (const [target, machine] of owners.flatMap((owner) => [...owner.machines])) {
    const operations = getHostedOperations(machine).operations.filter(({ internal }) => !internal);
    const methods = operations.map((each) => ({ name: each.name, access: getOperationRoles(machine, each) }));
    add(target, methods);
  }
  for (const { methods, name } of server.services()) add(name, methods);
  add(ACT_AS.target, [{ name: ACT_AS.method, access: [BACKEND_ROLE] }]);
  return byTarget;
}

/**
 * Refuses a key of the option `roles` that appears to open or close a machine or service, and does neither.
 *
 * @throws DecoraftError `InvalidArgument` if all methods of such a target declare their own roles.
 */
export function checkOverriddenRoles({ roles = {} }: AccessRules, targets: MethodsByTarget): void {
  for (const key of Object.keys(roles)) {
    const methods = targets.get(key) ?? [];
    if (methods.length === 0 || methods.some(({ access }) => takesConfiguredRoles(access))) continue;
    const declared = new Set(methods.flatMap(({ access }) => (typeof access === 'object' ? access : [])));
    throw new DecoraftError(
      'InvalidArgument',
      `roles['${key}'] has no effect, because all methods of ${key} declare their own roles ` +
        `(${[...declared].join(', ') || ADMIN_ROLE}); remove the key and give callers such a role, or replace ` +
        `the roles of each method with a key like '${key}.${methods[0]!.name}'`,
    );
  }
}

/**
 * Returns a warning for each key of the option `roles` that names no method. These are not errors: a group may
 * start later, and another build may have the method.
 */
export function* checkRoles({ roles = {} }: AccessRules, targets: MethodsByTarget): Iterable<string> {
  const findProblem = (key: string): string | undefined => {
    if (targets.has(key)) return undefined;
    const target = key.replace(/\.[^.]*$/, '');
    const methods = targets.get(target);
    if (!methods) {
      // A service `NAME:GROUP` accompanies the machine `NAME`, and only exists once its group has started.
      const mayStartLater = targets.has(target.replace(/:.*/, ''));
      return mayStartLater ? undefined : `this node has no machine or service ${target}; check the name`;
    }
    const names = new Set(methods.map(({ name }) => name));
    return names.has(key.slice(target.length + 1)) ? undefined : `use one of ${[...names].join(', ')}`;
  };
  for (const key of Object.keys(roles)) {
    const problem = findProblem(key);
    if (problem) yield `roles['${key}'] has no effect: ${problem}`;
  }
}
