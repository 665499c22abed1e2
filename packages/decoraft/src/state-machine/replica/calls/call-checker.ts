import { type CheckAccess, DecoraftError } from '../../../base/index.js';
import {
  type Call,
  checkNamedSelection,
  DELETE_NAMED,
  isSystemMachine,
  KEYS_MACHINE,
  type MachineId,
  machineId,
  mapKeyedCall,
  type NamedSelection,
  type OperationKind,
  splitNamedArguments,
  SUBSCRIPTIONS_MACHINE,
} from '../../../protocol/index.js';
import type { ValueCodec } from '../../api/machine.js';
import { checkSubscriptionBytes, parseEventParameters, parseEventPrefix } from '../events/event-keys.js';
import type { ActivatedVersions, RunnableVersion, VersionedMachine } from '../machines/machine-versions.js';
import { assertNotRetired } from '../machines/registration.js';
import { addNextContract, findFirstUse } from '../machines/table-changes.js';
import { decodeCall } from './decode-call.js';
import type { BoundOperation } from './operation.js';

export interface CallCheckerOptions {
  readonly codec: ValueCodec;
  readonly machines: ReadonlyMap<MachineId, VersionedMachine>;
  readonly builtIn: ReadonlyMap<MachineId, RunnableVersion>;
  readonly activations: ActivatedVersions;
  /** See `MachineDispatcher.resolve`. */
  readonly resolve: (kind: OperationKind, call: Call) => BoundOperation;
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
   * Authorises and validates a new call before it is logged.
   *
   * @param isApplied Whether the call repeats a command that has run. Its caller must receive the first reply,
   *   whatever the schemas decide now. Refused arguments are replaced, in case that reply is gone by then.
   * @returns The call to log: `call` itself, unless its arguments have schemas or undeclared properties.
   * @throws DecoraftError `NotFound`, `Unimplemented`, `SchemaMismatch` or `InvalidArgument`; errors of
   *   `checkAccess`.
   */
  check<Checked extends Call>(
    kind: 'cmd' | 'sub',
    call: Checked,
    checkAccess?: CheckAccess,
    isApplied = false,
  ): Checked {
    if (call.machine === KEYS_MACHINE) {
      // A key needs no permission of its own.
      const checked = mapKeyedCall(call, this.#codec, (own) =>
        this.check('cmd', own, checkAccess, isApplied),
      );
      this.#options.resolve(kind, call);
      return checked;
    }
    if (call.machine === SUBSCRIPTIONS_MACHINE && this.findInactive(call, checkAccess).length > 0)
      throw new DecoraftError('SchemaMismatch', 'the group has not activated the events of the subscription');
    try {
      const bound = this.admit(kind, call, checkAccess, isApplied);
      if (kind === 'sub') checkSubscriptionBytes(bound.where, call.args.length);
      const declared = bound.check(call.args);
      // A property that this build declares must not be dropped because the group has not used it yet.
      if (declared !== call.args && this.findFirstUse(call) !== undefined)
        throw new DecoraftError(
          'SchemaMismatch',
          `${bound.where}: the call needs the new build of the machine`,
        );
      const parsed = bound.parse(call.args, isApplied ? () => this.#codec.encode(null) : undefined);
      const args = parsed === call.args ? declared : parsed;
      return args === call.args ? call : { ...call, args };
    } catch (thrown) {
      throw addNextContract(thrown, this.#options.machines.get(call.machine)?.newest, call);
    }
  }

  /**
   * Authorises a call on a named subscription, which needs the permission for each of its events too. Throws like
   * {@link check}.
   *
   * @returns The machines whose newest build the group must activate first.
   */
  findInactive(call: Call, checkAccess?: CheckAccess): readonly MachineId[] {
    const { activations, machines } = this.#options;
    const own = machines.get(SUBSCRIPTIONS_MACHINE)!.newest;
    const kind = own.operations.get(call.operation)?.kind ?? 'cmd';
    const readArguments = () => decodeCall(kind, own, call, { codec: this.#codec });
    if (checkAccess) this.#authorize(call, checkAccess, readArguments);
    const [selection] = splitNamedArguments(readArguments());
    checkNamedSelection(selection);
    const [name, machineName, events] = selection;
    const machine = machineId(machineName);
    if (checkAccess) this.#authorizeEvents(selection, checkAccess);
    // A later version may have removed an event.
    if (call.operation === DELETE_NAMED.id) return [];
    const target = isSystemMachine(machine) ? undefined : machines.get(machine)?.newest;
    if (target?.name !== machineName)
      throw new DecoraftError(
        'NotFound',
        `subscription ${name}: the group has no machine ${machineName.slice(0, 100)}`,
      );
    const added = events.filter((id) => !activations.of(machine)?.operations.has(id));
    const unknown = added.find((id) => target.operations.get(id)?.kind !== 'sub');
    if (unknown === undefined) return added.length > 0 ? [machine] : [];
    throw new DecoraftError(
      'Unimplemented',
      `subscription ${name}: ${machineName} has no @sub with id ${unknown}`,
    );
  }

  /** A named subscription selects all parameters, so `authorize` receives no arguments. */
  #authorizeEvents([, name, events]: NamedSelection, checkAccess: CheckAccess): void {
    const machine = machineId(name);
    for (const operation of events) {
      if (this.#findClass(machine, operation)) this.#authorize({ machine, operation }, checkAccess, () => []);
    }
  }

  /** Returns the newest class that has an operation, so that new roles apply before the group has upgraded. */
  #findClass(machine: MachineId, operation: number): RunnableVersion | undefined {
    const { builtIn, machines } = this.#options;
    return (
      builtIn.get(machine) ?? machines.get(machine)?.versions.findLast(({ roles }) => roles.has(operation))
    );
  }

  /** Authorises an existing subscription again. Throws like `checkAccess`. */
  checkSubscription(key: string, checkAccess: CheckAccess): void {
    const event = parseEventPrefix(key);
    this.#authorize(event, checkAccess, () => parseEventParameters(key));
    if (event.machine === SUBSCRIPTIONS_MACHINE)
      this.#authorizeEvents(splitNamedArguments(parseEventParameters(key))[0], checkAccess);
  }

  #authorize(
    { machine, operation: id }: Omit<Call, 'args'>,
    checkAccess: CheckAccess,
    readArguments: () => readonly unknown[],
  ): void {
    const own = this.#findClass(machine, id);
    const operation = own?.operations.get(id);
    if (!own || !operation)
      throw new DecoraftError('Unimplemented', `machine ${machine} has no operation with id ${id}`);
    const name = { kind: operation.kind, target: own.name, method: operation.name };
    checkAccess(own.roles.get(id), name, readArguments);
  }

  /**
   * Returns the name of a call that failed its {@link check} only because the group has not activated this
   * build. Such a call upgrades the group, so it throws like {@link check} unless `checkAccess` allows it.
   */
  findFirstUse(call: Call, checkAccess?: CheckAccess): string | undefined {
    const own = this.#options.machines.get(call.machine)?.newest;
    const operation = own?.operations.get(call.operation);
    if (!own || !operation) return undefined;
    const readArguments = () => decodeCall(operation.kind, own, call, { codec: this.#codec });
    if (checkAccess) this.#authorize(call, checkAccess, readArguments);
    return findFirstUse(this.#options.activations.of(call.machine), own, call, this.#codec);
  }

  /**
   * Finds the operation of a new call. Refuses it, before its arguments are read, if it is not allowed or
   * retired.
   */
  admit(
    kind: OperationKind,
    call: Call,
    checkAccess: CheckAccess | undefined,
    isApplied = false,
  ): BoundOperation {
    const bound = this.#options.resolve(kind, call);
    if (checkAccess)
      this.#authorize(call, checkAccess, () =>
        bound.readNew(bound.parse(call.args, isApplied ? () => call.args : undefined)),
      );
    assertNotRetired(bound.machine, bound.operation);
    assertNotRetired(bound.machine, bound.own);
    return bound;
  }
}
