/**
 * # The verdict
 *
 * Decides whether a caller may use a method, an event or an index. No other file interprets `access` or runs a rule.
 * Direct calls, HTTP, live queries, subscriptions, `ref` and the steps of workflows only differ in when they need it.
 */
import {
  copyKey,
  copyPrincipal,
  EVERY_USER,
  findMissingRole,
  getErrorMessage,
  runUserCode,
  isPublic,
  isTrusted,
  isVisitor,
  type KeyPart,
  listKeyParts,
  type Principal,
  rethrowFault,
} from '../../../base/index.js';
import { findIndexPartition, isNotReady, isEntityMissing, type Operation } from '../../../protocol/index.js';
import { findIndexTag } from '../../api/decorators.js';
import type { StateMachine } from '../../api/machine.js';
import type { FindObserver } from '../../registry/machine-dispatcher.js';
import type { AccessRequest, RuleRunner } from '../../seams/seams.js';
import { reportBug } from '../../fields/bugs.js';
import { WriteRefused } from '../../fields/read-only/read-only-run.js';
import { getAccess } from './declaration.js';

export interface Refusal {
  readonly reason: string;
  /** Whether no user at all could make the call, because a declaration is missing. */
  readonly isUndeclared?: boolean;
}

/**
 * Returns `undefined` if the caller is admitted.
 *
 * @throws DecoraftError `Unavailable` if a rule calls a class whose release is not active yet.
 */
export function findRefusal(
  request: AccessRequest,
  rules: RuleRunner,
  findObserver: FindObserver,
): Refusal | undefined {
  const { key, nested, range } = request;
  if (isPublicQuery(request)) return undefined;
  if (isVisitor(rules.principal!.id)) return { reason: CLOSED_TO_VISITORS };
  // The principal of a timer may act under another name than the one that pays.
  const caller = copyPrincipal(rules.principal!);
  const isUser = !caller.roles.some(isTrusted);
  const access = findAccess(request);
  if (isUser && !access) return { reason: range ? CLOSED_INDEX : CLOSED_CLASS, isUndeclared: true };
  const roleRefusal = nested && findRoleRefusal(request, nested, caller);
  if (roleRefusal || !isUser || access === 'everybody') return roleRefusal;
  if (!range && key === undefined) return { reason: 'the events of all keys need the role decoraft:backend' };
  if (typeof access === 'function') return runRule(request, caller, rules, findObserver);
  const owner = range ? getPrefix(request)[0] : key;
  if (owner === caller.id) return undefined;
  return {
    reason: range
      ? 'the prefix must begin with the ID of the user'
      : 'only its owner may; use the ID of the user as the key',
  };
}

/** Whether {@link findRefusal} admits every user or, if the caller is a visitor, every visitor. */
export function admitsEverybody(request: AccessRequest, caller: Principal | undefined): boolean {
  const { machine, nested } = request;
  if (isPublicQuery(request)) return true;
  if (isVisitor(caller?.id)) return false;
  const needsRole = nested !== undefined && !machine.roles.get(nested.id)?.includes(EVERY_USER);
  return !needsRole && findAccess(request) === 'everybody';
}

const isPublicQuery = ({ machine, method }: AccessRequest): boolean =>
  method.id !== undefined && isPublic(machine.roles.get(method.id));

const CLOSED_TO_VISITORS =
  'it is not public; add public: true to its decorator, or call it with ref.asSystem';
const CLOSED_CLASS =
  'its active class admits no users; declare `access` in that class, or call it with this.asSystem in a workflow, and with ref.asSystem elsewhere';
const CLOSED_INDEX =
  "the index admits no users, whatever its roles; add access: 'owner', a rule, or access: 'everybody' to @index";

function findAccess({ machine: { instance }, method, range }: AccessRequest) {
  return range ? findIndexTag(instance, method.name)?.access : getAccess(instance);
}

/** The prefix alone decides on an index, because no other option of a range can widen it. */
function getPrefix({ range }: AccessRequest): readonly KeyPart[] {
  const { prefix = [] } = range!;
  return listKeyParts(copyKey(prefix));
}

/**
 * Only uses the roles that the class declares, because all replicas must agree. A node does not start if its options
 * would give a user another verdict: see `checkLinkedRoles`.
 */
function findRoleRefusal(
  { machine }: AccessRequest,
  operation: Operation,
  caller: Principal,
): Refusal | undefined {
  const roles = machine.roles.get(operation.id);
  if (roles) {
    const reason = findMissingRole(caller, roles);
    return reason === undefined ? undefined : { reason: `${reason}, or call it with ref.asSystem` };
  }
  if (operation.internal || caller.roles.some(isTrusted)) return undefined;
  const reason = "it declares no roles; add roles: ['*'] to admit every user, or call it with ref.asSystem";
  return { reason, isUndeclared: true };
}

function runRule(
  request: AccessRequest,
  caller: Principal,
  rules: RuleRunner,
  findObserver: FindObserver,
): Refusal | undefined {
  const { key, machine, method, range } = request;
  const subject = `the access rule of ${range ? 'the index' : 'its class'}`;
  const decide = (state: StateMachine): unknown => {
    const args = range
      ? [caller, getPrefix(request)]
      : [caller, key, state, { kind: method.kind, method: method.name }];
    // A rule may be a closure, of which each call has its own.
    const rule = findAccess(request) as (...args: never[]) => boolean;
    return runUserCode(() => Reflect.apply(rule, machine.instance.constructor, args));
  };
  const partition = range && findIndexPartition(machine.table, method.name, range.prefix);
  const name = range ? method.name : 'access';
  // The check of a nested call is a part of its caller's time.
  const observer = request.nested ? undefined : findObserver('rule', machine, name);
  const refusal = { reason: `${subject} has refused it` };
  observer?.started();
  try {
    const verdict = rules.runRule(machine, decide, partition);
    observer?.ended(false);
    return verdict === true ? undefined : refusal;
  } catch (thrown) {
    observer?.ended(true);
    rethrowFault(thrown);
    if (isNotReady(thrown)) throw thrown;
    // Another text would show a stranger whether the entity exists that the rule has called.
    if (isEntityMissing(thrown)) return refusal;
    reportBug(machine, name, thrown);
    if (thrown instanceof WriteRefused)
      return { reason: `${subject} has failed: ${getErrorMessage(thrown.cause)}` };
    // Do not pass the rule's error on: its text could show the state to a caller who may not read it.
    return { reason: `${subject} has thrown; make it return true or false` };
  }
}
