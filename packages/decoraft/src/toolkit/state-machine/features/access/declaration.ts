/** Reads and validates `StateMachine.access`. */
import { DecoraftError, isPublic, isTrusted } from '../../../base/index.js';
import { isIndex } from '../../../protocol/index.js';
import { isEntities } from '../../api/entities.js';
import type { StateMachine } from '../../api/machine.js';
import { getOperations } from '../../machines/definition.js';

const ADVICE =
  "write `static override readonly access = 'owner'` in the class if the key is the ID of the user; " +
  'otherwise use `Workflow.starterOnly` for a workflow, a function `(caller, key, state) => boolean`, ' +
  "or `'everybody'` to admit all users that its `roles` allow";

export const getAccess = (machine: StateMachine): (typeof StateMachine)['access'] =>
  (machine.constructor as typeof StateMachine).access;

/**
 * @param getRoles Returns the roles that may call a method.
 * @throws DecoraftError `InvalidArgument` if users may call entities whose class declares no valid access, or if
 *   a single machine declares one that needs a key.
 */
export function assertAccessDeclared(
  machine: StateMachine,
  getRoles: (method: string) => readonly string[] | undefined,
): void {
  const problem = findProblem(machine, getRoles);
  if (problem) throw new DecoraftError('InvalidArgument', `${machine.constructor.name}.access ${problem}`);
}

const needsRule = (roles: readonly string[] = []): boolean => !roles.every(isTrusted) && !isPublic(roles);

function findProblem(...[machine, getRoles]: Parameters<typeof assertAccessDeclared>): string | undefined {
  const access: unknown = getAccess(machine);
  if (!isEntities(machine))
    return access === undefined || access === 'everybody'
      ? undefined
      : `needs a key; register the class with entities(${machine.constructor.name})`;
  if (access === 'owner' || access === 'everybody' || typeof access === 'function') return undefined;
  if (access !== undefined) return `is ${JSON.stringify(access)}; ${ADVICE}`;
  const open = getOperations(machine).operations.find(
    (each) => !each.internal && !isIndex(each) && needsRule(getRoles(each.name)),
  );
  return open && `is missing, so a user could call ${open.name} on the entity of another; ${ADVICE}`;
}
