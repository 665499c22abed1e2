/**
 * # Access per key
 *
 * Enforces the verdicts of `verdict.ts`. A rule that reads the state decides on commands and subscriptions at their place
 * in the log, on every replica. The leader cannot: it would let a user write after its removal, and refuse a
 * command that follows `join` in the same batch. So the rule is part of the fingerprint, like a command.
 */
import { createRefusal, DecoraftError, getActor, isTrusted, type Principal } from '../../../base/index.js';
import {
  type Call,
  isNotReady,
  LIST_KEYS,
  type Operation,
  type SubscribeProposal,
} from '../../../protocol/index.js';
import { getRoles } from '../../api/decorators.js';
import { AccessUndeclared } from '../../supervision/replies.js';
import { CallFailed, describeRule } from '../../supervision/user-calls.js';
import { parseEventPrefix } from '../../events/event-keys.js';
import type { Subscription } from '../../events/topic.js';
import type { RegisteredMachine } from '../../machines/registration.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { AccessRequest, ReplicaFeature, Guard, RuleRunner } from '../../seams/seams.js';
import { assertAccessDeclared, getAccess } from './declaration.js';
import type { Root } from '../../transaction/nested-calls.js';
import { admitsEverybody, findRefusal } from './verdict.js';

type Method = Pick<Operation, 'id' | 'kind' | 'name'>;

export class EntityAccess implements ReplicaFeature, Guard {
  readonly guard: Guard = this;
  readonly admitsEverybody = admitsEverybody;
  readonly #core: ReplicaCore;

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  checkClass({ instance }: RegisteredMachine): void {
    assertAccessDeclared(instance, (method) => getRoles(instance, method));
  }

  admit(call: Omit<Call, 'args'>, caller: Principal, readArguments: () => readonly unknown[]): void {
    const { features, machines, queries } = this.#core;
    if (caller.roles.some(isTrusted) || call.operation === LIST_KEYS.id) return;
    const { active } = machines.find(call.machine)!;
    const method = this.#getMethod(call);
    const isDecidedInLog = hasRule(active) && method.kind === 'cmd';
    if (isDecidedInLog || admitsEverybody({ machine: active, method }, caller)) return;
    const key = readArguments()[0] as string | undefined;
    if (!hasRule(active) || key === undefined)
      return this.#checkAlone({ machine: active, key, method }, { principal: caller, isLogged: false });
    const instances = machines.getInstances(call.machine);
    // Subscribers still receive the last events of an entity that is gone.
    if (
      method.kind === 'sub' &&
      !(features.ownership.holds(call.machine, key) && instances.keys!.exists(key))
    )
      return;
    const getId = (): string => `${call.machine} ${call.operation} ${key}`;
    queries.admit(describeRule(instances.read(key), key, caller), 'access', getId, () => {
      // After an interrupted try, the entity has another instance.
      const entity = instances.read(key);
      this.#checkAlone({ machine: entity, key, method }, { principal: caller, isLogged: false });
    });
  }

  check(request: AccessRequest, rules: RuleRunner): void {
    const refusal = rules.principal && findRefusal(request, rules, this.#core.dispatcher.findObserver);
    if (!refusal) return;
    const message = `${JSON.stringify(getActor(rules.principal))} may not ${describe(request)}: ${refusal.reason}`;
    throw refusal.isUndeclared
      ? new AccessUndeclared('PermissionDenied', message)
      : createRefusal('PermissionDenied', message);
  }

  checkAdmitted(request: AccessRequest, rules: RuleRunner): void {
    if (getAccess(request.machine.instance)) this.check(request, rules);
  }

  checkSubscriber(proposal: SubscribeProposal, key: string, caller: Principal): void {
    const { calls, machines, sessions } = this.#core;
    const { active } = machines.find(proposal.machine)!;
    if (!hasRule(active)) return;
    calls.runLogged(describeRule(active, key, caller), () => {
      const machine = machines.getInstances(proposal.machine).read(key);
      this.#checkAlone(
        { machine, key, method: this.#getMethod(proposal) },
        { principal: caller, isLogged: true },
      );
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
    try {
      return this.#core.calls.runLogged(describeRule(entity, entity.key), () => [
        ...this.#findRefused(entity),
      ]);
    } catch (thrown) {
      if (thrown instanceof CallFailed || isNotReady(thrown))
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

  /** Checks a request outside of a command or query. */
  #checkAlone(request: AccessRequest, { isLogged, principal }: Pick<Root, 'isLogged' | 'principal'>): void {
    const root = { machine: request.machine, isLogged, principal };
    this.#core.queries.withRules(root, (rules) => this.check(request, rules));
  }

  /** Each subscriber has a call of its own, so the rule has the same principal and limits as at the start. */
  #isRefused(entity: RegisteredMachine, method: Method, principal: Principal): boolean {
    const root = { machine: entity, isLogged: true, principal };
    const request = { machine: entity, key: entity.key, method };
    const { dispatcher, queries } = this.#core;
    return (
      queries.withRules(root, (rules) => findRefusal(request, rules, dispatcher.findObserver)) !== undefined
    );
  }

  /** Decides once per session and event: the caller pays for this, and another user may have 2,000 subscriptions. */
  *#findRefused(entity: RegisteredMachine): Iterable<Subscription> {
    const { sessions, subscriptions } = this.#core;
    const refusals = new Map<string, boolean>();
    for (const topic of subscriptions.topicsOfInstance(entity.id, entity.key!)) {
      const event = this.#getMethod(parseEventPrefix(topic.key));
      for (const subscription of topic.subscriptions) {
        const id = `${subscription.session}/${event.name}`;
        const principal = sessions.get(subscription.session)?.principal;
        if (principal && !refusals.has(id)) refusals.set(id, this.#isRefused(entity, event, principal));
        if (refusals.get(id)) yield subscription;
        else if (principal && subscription.admission?.principal !== principal)
          subscription.admission = { principal, from: topic.end };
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

const hasRule = ({ instance }: RegisteredMachine): boolean => typeof getAccess(instance) === 'function';

function describe({ key, machine, method, range }: AccessRequest): string {
  if (range) return `list ${machine.name}.${method.name}`;
  const entity = machine.hasKeys ? `[${JSON.stringify(key?.slice(0, 100) ?? '*')}]` : '';
  return `call ${machine.name}${entity}.${method.name}`;
}
