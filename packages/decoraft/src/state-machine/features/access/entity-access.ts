/**
 * # Access per key
 *
 * Enforces `StateMachine.access`. A rule that reads the state decides on commands and subscriptions at their place
 * in the log, on every replica. The leader cannot: it would let a user write after its removal, and refuse a
 * command that follows `join` in the same batch. So the rule is part of the fingerprint, like a command.
 */
import {
  copyPrincipal,
  createRefusal,
  DecoraftError,
  forbidContext,
  isTrusted,
  type Principal,
} from '../../../base/index.js';
import {
  type Call,
  isBuilding,
  LIST_KEYS,
  type Operation,
  type SubscribeProposal,
} from '../../../protocol/index.js';
import { getRoles } from '../../api/decorators.js';
import { QueryCaller } from '../../api/query-context.js';
import { AccessUndeclared } from '../../replica/execution/replies.js';
import { CallFailed, describeRule } from '../../replica/execution/user-calls.js';
import { parseEventPrefix } from '../../replica/events/event-keys.js';
import type { Subscription } from '../../replica/events/topic.js';
import type { RegisteredMachine } from '../../replica/machines/registration.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { Feature, Guard, RuleRunner } from '../../replica/registry/seams.js';
import { ADVICE, assertAccessDeclared, getAccess } from './declaration.js';
import { type BugSource, reportBug } from '../../state/bugs.js';
import { isDiscarded } from '../../state/evaluations.js';
import type { Root } from '../../replica/calls/nested-calls.js';

/** An entity. Its instance may be the template of its class, unless that has a rule. */
type Target = Pick<RegisteredMachine, 'instance' | 'key' | 'name'> & BugSource;
type Method = Pick<Operation, 'kind' | 'name'>;

export class EntityAccess implements Feature, Guard {
  readonly guard: Guard = this;
  readonly #core: ReplicaCore;

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  checkClass({ instance }: RegisteredMachine): void {
    assertAccessDeclared(instance, (method) => getRoles(instance, method));
  }

  admit(call: Omit<Call, 'args'>, caller: Principal, readArguments: () => readonly unknown[]): void {
    const { calls, features, machines } = this.#core;
    const { instance, name } = machines.find(call.machine)!.active;
    const access = getAccess(instance);
    if (access === 'everybody' || caller.roles.some(isTrusted) || call.operation === LIST_KEYS.id) return;
    if (!access)
      throw createRefusal('PermissionDenied', `the active class of ${name} admits no users; ${ADVICE}`);
    const method = this.#getMethod(call);
    if (access !== 'owner' && method.kind === 'cmd') return;
    const key = readArguments()[0] as string | undefined;
    if (access === 'owner' || key === undefined)
      return assertAllowed({ instance, key, name }, method, caller);
    const instances = machines.getInstances(call.machine);
    // Subscribers still receive the last events of an entity that is gone.
    if (
      method.kind === 'sub' &&
      !(features.ownership.holds(call.machine, key) && instances.keys!.exists(key))
    )
      return;
    calls.runLocal(describeRule(instances.read(key), key, caller), () => {
      // After an interrupted try, the entity has another instance.
      const entity = instances.read(key);
      const decide = (): void =>
        this.#checkAlone({ machine: entity, isLogged: false, principal: caller }, method);
      if (features.queryVerifier) features.queryVerifier.run(entity, { name: 'access' }, decide);
      else decide();
    });
  }

  checkCommand(entity: RegisteredMachine, name: string, caller: Principal, rules: RuleRunner): void {
    check(entity, { kind: 'cmd', name }, caller, rules);
  }

  checkDelegated(receiver: RegisteredMachine, method: Method, user: Principal, rules: RuleRunner): void {
    if (getAccess(receiver.instance) || user.roles.some(isTrusted))
      return check(receiver, method, copyPrincipal(user), rules);
    throw new AccessUndeclared(
      'PermissionDenied',
      `${receiver.name} admits no users; declare \`access\` in its class, or call it with this.asSystem in a workflow, and with ref.asSystem elsewhere`,
    );
  }

  checkSubscriber(proposal: SubscribeProposal, key: string, caller: Principal): void {
    const { calls, machines, sessions } = this.#core;
    const { active } = machines.find(proposal.machine)!;
    if (!hasRule(active)) return;
    calls.runLogged(describeRule(active, key, caller), () => {
      const machine = machines.getInstances(proposal.machine).read(key);
      this.#checkAlone({ machine, isLogged: true, principal: caller }, this.#getMethod(proposal));
    });
    // For later checks: a new token may have brought the role that the rule needs.
    sessions.get(proposal.origin.session)!.principal = caller;
  }

  hasSubscribersToCheck(entity: RegisteredMachine): boolean {
    return hasRule(entity) && this.#listSubscriptionsOfUsers(entity).next().done !== true;
  }

  changed(entity: RegisteredMachine): void {
    const { effects, subscriptions } = this.#core;
    const refused = this.#checkSubscribers(entity).toSorted((one, other) => one.id - other.id);
    if (refused.length === 0) return;
    const message = `the subscriber has lost its access to ${entity.name}[${JSON.stringify(entity.key)}]`;
    effects.addNotices(subscriptions.end(refused, new DecoraftError('PermissionDenied', message)));
  }

  /** Returns the subscriptions that must end. If the rule cannot decide, those are all that depend on it. */
  #checkSubscribers(entity: RegisteredMachine): readonly Subscription[] {
    const { calls, machines, queries } = this.#core;
    try {
      return calls.runLogged(describeRule(entity, entity.key), () => {
        const instances = machines.getInstances(entity.id);
        const isReplaced = isDiscarded(entity.instance.constructor) && instances.keys!.exists(entity.key);
        const current = isReplaced ? instances.read(entity.key) : entity;
        return queries.withRules({ machine: current, isLogged: true, principal: undefined }, (rules) =>
          rules.runRule(current, () => [...this.#findRefused(current)]),
        );
      });
    } catch (thrown) {
      if (thrown instanceof CallFailed || isBuilding(thrown))
        return [...this.#listSubscriptionsOfUsers(entity)];
      throw thrown;
    }
  }

  *#listSubscriptionsOfUsers(entity: RegisteredMachine): Generator<Subscription> {
    const { sessions, subscriptions } = this.#core;
    for (const topic of subscriptions.topicsOfInstance(entity.id, entity.key!))
      for (const subscription of topic.subscriptions)
        if (sessions.get(subscription.session)?.principal?.roles.some(isTrusted) === false)
          yield subscription;
  }

  /** Runs the rule outside of a command. */
  #checkAlone(root: Root & { readonly principal: Principal }, method: Method): void {
    this.#core.queries.withRules(root, (rules) => check(root.machine, method, root.principal, rules));
  }

  /** Decides once per session and event: the caller pays for this, and another user may have 2,000 subscriptions. */
  *#findRefused(entity: RegisteredMachine): Iterable<Subscription> {
    const { sessions, subscriptions } = this.#core;
    const refusals = new Map<string, string | undefined>();
    for (const topic of subscriptions.topicsOfInstance(entity.id, entity.key!)) {
      const event = this.#getMethod(parseEventPrefix(topic.key));
      for (const subscription of topic.subscriptions) {
        const id = `${subscription.session}/${event.name}`;
        const principal = sessions.get(subscription.session)?.principal;
        if (principal && !refusals.has(id)) refusals.set(id, findRefusal(entity, event, principal));
        if (refusals.get(id) !== undefined) yield subscription;
      }
    }
  }

  /** Prefers the activated name, which is the same on every replica. */
  #getMethod({ machine, operation }: Omit<Call, 'args'>): Method {
    const { checker, machines } = this.#core;
    const activated = machines.activations.of(machine)?.operations.get(operation);
    return activated ?? checker.findClass(machine, operation)!.operations.get(operation)!;
  }
}

const hasRule = ({ instance }: Target): boolean => typeof getAccess(instance) === 'function';

function check(entity: RegisteredMachine, method: Method, caller: Principal, rules: RuleRunner): void {
  if (!hasRule(entity) || caller.roles.some(isTrusted)) return assertAllowed(entity, method, caller);
  const { key, name, onBug } = entity;
  rules.runRule(entity, (instance) => assertAllowed({ instance, key, name, onBug }, method, caller));
}

function assertAllowed(entity: Target, method: Method, caller: Principal): void {
  const reason = findRefusal(entity, method, caller);
  if (reason === undefined) return;
  const call = `${entity.name}[${JSON.stringify(entity.key?.slice(0, 100) ?? '*')}].${method.name}`;
  throw createRefusal('PermissionDenied', `${JSON.stringify(caller.id)} may not call ${call}: ${reason}`);
}

function findRefusal(entity: Target, { kind, name }: Method, caller: Principal): string | undefined {
  const { instance, key } = entity;
  const access = getAccess(instance);
  if (!access || access === 'everybody' || caller.roles.some(isTrusted)) return undefined;
  if (key === undefined) return 'the events of all keys need the role decoraft:backend';
  if (access === 'owner')
    return key === caller.id ? undefined : 'only its owner may; use the ID of the user as the key';
  const decide = (): unknown =>
    Reflect.apply(access, instance.constructor, [
      copyPrincipal(caller),
      key,
      instance,
      { kind, method: name },
    ]);
  try {
    const verdict = new QueryCaller(caller).run(() => forbidContext('access', decide));
    return verdict === true ? undefined : 'the access rule of its class has refused it';
  } catch (thrown) {
    // The rule cannot decide yet.
    if (isBuilding(thrown)) throw thrown;
    reportBug(entity, 'access', thrown);
    // Do not pass the rule's error on: its text could show the state to a caller who may not read it.
    return 'the access rule of its class has thrown; make it return true or false';
  }
}
