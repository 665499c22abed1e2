import {
  areEqualPrincipals,
  type CheckAccess,
  createRefusal,
  DecoraftError,
  isPublic,
  isUntrusted,
  MEMBER_ROLE,
  type Principal,
} from '../../base/index.js';
import {
  type Call,
  isIndex,
  isReservedMachine,
  isWorkflow,
  type MachineId,
  type OperationKind,
  type Proposal,
} from '../../protocol/index.js';
import type { ValueCodec } from '../api/machine.js';
import { checkSubscriptionBytes, parseEventParameters, parseEventPrefix } from '../events/event-keys.js';
import type { MachineRegistry } from '../registry/machine-registry.js';
import { assertNotInternal, type RegisteredMachine } from '../machines/registration.js';
import { addNextContract, findFirstUse } from '../machines/table-changes.js';
import type { CheckContext, Features, FirstUse } from '../seams/seams.js';
import { checkSequence, type Sessions } from '../sessions/sessions.js';
import { decodeCall } from '../machines/decode-call.js';
import type { MachineDispatcher } from '../registry/machine-dispatcher.js';
import { type BoundOperation, describeCommand } from '../instances/operation.js';
import { describeRule, type UserCall } from '../supervision/user-calls.js';

export interface CallCheckerOptions {
  readonly codec: ValueCodec;
  readonly machines: MachineRegistry;
  readonly dispatcher: MachineDispatcher;
  readonly sessions: Sessions;
  readonly features: Features;
}

/** Authorises and validates new calls, on the node that receives them. Applying an entry never uses it. */
export class CallChecker {
  readonly #options: CallCheckerOptions;
  readonly #codec: ValueCodec;

  constructor(options: CallCheckerOptions) {
    this.#options = options;
    this.#codec = options.codec;
  }

  /**
   * Checks every call of a proposal.
   *
   * @param onRejected Receives the error of each invalid call. By default, the first one is thrown.
   * @param isLate Called before each command but the first. If it returns true, the result omits the remaining ones.
   * @returns The proposal to log: `proposal` itself, unless arguments have schemas or undeclared properties.
   * @throws DecoraftError Like {@link check}.
   */
  checkProposal(
    proposal: Proposal,
    checkAccess?: CheckAccess,
    onRejected?: (call: Call, thrown: unknown) => void,
    isLate?: () => boolean,
  ): Proposal {
    if (proposal.kind !== 'command' && proposal.kind !== 'subscribe') return proposal;
    const { sequence, session } = proposal.origin;
    const { lastApplied = -1, principal } = this.#options.sessions.get(session) ?? {};
    const check = <Checked extends Call>(kind: 'cmd' | 'sub', call: Checked, isApplied: boolean): Checked => {
      try {
        return this.check(call, { kind, checkAccess, principal, isApplied });
      } catch (thrown) {
        if (!onRejected) throw thrown;
        onRejected(call, thrown);
        return call;
      }
    };
    if (proposal.kind === 'subscribe') return check('sub', proposal, false);
    checkSequence(sequence + (proposal.calls.length - 1));
    const calls: Call[] = [];
    for (const call of proposal.calls) {
      if (calls.length > 0 && isLate?.()) break;
      calls.push(check('cmd', call, sequence + calls.length <= lastApplied));
    }
    return proposal.calls.every((call, at) => call === calls[at]) ? proposal : { ...proposal, calls };
  }

  /**
   * Authorises and validates a new call before it is logged.
   *
   * @returns The call to log: `call` itself, unless its arguments have schemas or undeclared properties, or
   *   its machine is renamed.
   * @throws DecoraftError `NotFound`, `Unimplemented`, `SchemaMismatch` or `InvalidArgument`; errors of
   *   `checkAccess`.
   */
  check<Checked extends Call>(call: Checked, context: CheckContext): Checked {
    const system = this.#options.features.calls.get(call.machine);
    return system
      ? system.check(call, context)
      : this.checkDeclared(this.#options.machines.translate(call), context);
  }

  /** Like {@link check}, but only against the roles and types that the class declares. */
  checkDeclared<Checked extends Call>(
    call: Checked,
    { checkAccess, isApplied, kind }: CheckContext,
  ): Checked {
    try {
      const { bound, caller } = this.admit(kind, call, checkAccess, isApplied);
      if (kind === 'sub') checkSubscriptionBytes(bound.where, call.args.length);
      const declared = bound.check(call.args);
      // A property that this build declares must not be dropped because the group has not used it yet.
      if (declared !== call.args && this.findFirstUse(call) !== undefined)
        throw new DecoraftError(
          'SchemaMismatch',
          `${bound.where}: the call needs the new build of the machine`,
        );
      const parsed = bound.parse(call.args, caller, isApplied ? () => this.#codec.encode(null) : undefined);
      const args = parsed === call.args ? declared : parsed;
      return args === call.args ? call : { ...call, args };
    } catch (thrown) {
      throw addNextContract(thrown, this.#options.machines.find(call.machine)?.newest, call);
    }
  }

  /** Returns the call of the user's code that a valid command or subscription will cause in the log. */
  describe(kind: 'cmd' | 'sub', call: Call, principal: Principal | undefined): UserCall {
    const bound = this.#options.dispatcher.resolve(kind, call);
    const key = bound.instances.keys && String(bound.read(call.args)[0]);
    return kind === 'cmd'
      ? describeCommand(bound, key, call.args, { principal })
      : describeRule(bound.machine, key, principal);
  }

  /** Returns the newest class that has an operation, so that new roles apply before the group has upgraded. */
  findClass(machine: MachineId, operation: number): RegisteredMachine | undefined {
    const { active, newest } = this.#options.machines.find(machine) ?? {};
    return [newest, active].find((each) => each?.roles.has(operation));
  }

  /**
   * Authorises an existing subscription again. Throws like `checkAccess`.
   *
   * @param admitted A principal that the access rule has already admitted. For that caller, only `checkAccess` runs.
   */
  checkSubscription(key: string, checkAccess: CheckAccess, admitted?: Principal): void {
    const event = parseEventPrefix(key);
    this.authorize(event, checkAccess, () => parseEventParameters(key), admitted);
    this.#options.features.calls
      .get(event.machine)
      ?.checkSubscription?.(parseEventParameters(key), checkAccess);
  }

  /** Returns the caller. Throws like `checkAccess`; `Unimplemented` if no class has the operation. */
  authorize(
    call: Omit<Call, 'args'>,
    checkAccess: CheckAccess,
    readArguments: () => readonly unknown[],
    admitted?: Principal,
  ): Principal {
    const { features, machines } = this.#options;
    const { machine, operation: id } = call;
    const own = this.findClass(machine, id);
    const operation = own?.operations.get(id);
    if (!own || !operation)
      throw new DecoraftError('Unimplemented', `machine ${machine} has no operation with id ${id}`);
    const name = { kind: operation.kind, target: machines.find(machine)!.name, method: operation.name };
    const caller = checkAccess(own.roles.get(id), name, readArguments);
    if (operation.kind === 'cmd' && caller.roles.includes(MEMBER_ROLE) && isUntrusted(caller))
      this.#checkMemberCode(own, call, name.target);
    const { keys } = machines.getInstances(machine);
    // The newest class may have wider roles only because it guards its keys, which the active class still decides.
    // After a rollback, the wider roles may be the very mistake.
    // A query may be public only because its newest code returns less.
    const isRolledBack = Boolean(machines.activations.of(machine)?.rolledBackFrom);
    if (!keys && !isRolledBack && !isPublic(own.roles.get(id))) return caller;
    const { active } = machines.find(machine)!;
    if (active !== own && active.roles.has(id)) checkAccess(active.roles.get(id), name, readArguments);
    if (!keys || (admitted && areEqualPrincipals(admitted, caller))) return caller;
    // The active class decides, because it runs the call: `QueryRunner` checks the query of an index.
    if (!isIndex(active.operations.get(id) ?? operation)) features.guard?.admit(call, caller, readArguments);
    return caller;
  }

  /** A class that admits members checks their IDs in its code, so that code must be the one that runs a command. */
  #checkMemberCode(own: RegisteredMachine, { machine, operation }: Omit<Call, 'args'>, name: string): void {
    const { active } = this.#options.machines.find(machine)!;
    if (!active.roles.has(operation) || active.roles.get(operation)?.includes(MEMBER_ROLE)) return;
    if (!own.roles.get(operation)?.includes(MEMBER_ROLE)) return;
    throw createRefusal(
      'PermissionDenied',
      `machine ${name} has not switched to a release that has the role ${MEMBER_ROLE}; upgrade all nodes, and end any ` +
        'hold or rollback that `decoraft status` shows. Until then, use a token without that role',
    );
  }

  /**
   * Recognises a call that failed its {@link check} only because the group has not activated this
   * build. Such a call upgrades the group, so it throws like {@link check} unless `checkAccess` allows it.
   */
  findFirstUse(received: Call, checkAccess?: CheckAccess): FirstUse | undefined {
    const { features, machines } = this.#options;
    const call = machines.translate(received);
    const system = features.calls.get(call.machine);
    if (system) return system.findFirstUse(call, checkAccess);
    const own = isReservedMachine(call.machine) ? undefined : machines.find(call.machine)?.newest;
    const operation = own?.operations.get(call.operation);
    if (!own || !operation) return undefined;
    const readArguments = () => decodeCall(operation.kind, own, call, { codec: this.#codec });
    if (checkAccess) this.authorize(call, checkAccess, readArguments);
    const name = findFirstUse(machines.activations.of(own.id), own, call, this.#codec);
    return name === undefined ? undefined : { machine: own.id, name };
  }

  /**
   * Finds the operation of a new call. Refuses it, before its arguments are read, if it is not allowed or
   * internal.
   */
  admit(
    kind: OperationKind,
    call: Call,
    checkAccess: CheckAccess | undefined,
    isApplied = false,
  ): { readonly bound: BoundOperation; readonly caller: Principal | undefined } {
    const bound = this.#options.dispatcher.resolve(kind, call);
    assertNotInternal(bound.machine, bound.operation);
    assertNotInternal(bound.machine, bound.newest);
    const caller =
      checkAccess &&
      this.authorize(call, checkAccess, () =>
        bound.readNew(bound.parse(call.args, checkAccess.principal, isApplied ? () => call.args : undefined)),
      );
    if (kind === 'cmd' && !isApplied) this.#assertNotLeftOver(bound);
    return { bound, caller };
  }

  /** Work that was accepted before the rollback continues, so its runs still take signals and cancellations. */
  #assertNotLeftOver({ machine, operation, where }: BoundOperation): void {
    if (!this.#options.machines.activations.of(machine.id)?.isLeftOver) return;
    if (isWorkflow(machine.table) && operation.name !== 'start') return;
    throw new DecoraftError(
      'SchemaMismatch',
      `${where}: an operator has rolled back the release that added this machine; deploy a newer release, or run \`decoraft rollback --undo\``,
    );
  }
}
