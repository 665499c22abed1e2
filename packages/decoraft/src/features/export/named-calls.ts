import { type CheckAccess, DecoraftError, type Principal } from '../../toolkit/base/index.js';
import {
  type Call,
  checkNamedSelection,
  CONSUME_NAMED,
  CREATE_NAMED,
  DELETE_NAMED,
  type EventContracts,
  machineId,
  type NamedSelection,
  type Outcome,
  type SessionId,
  SKIP_NAMED,
  splitNamedArguments,
  SUBSCRIPTIONS_MACHINE,
  type WhenFull,
} from '../../toolkit/protocol/index.js';
import { cmd, sub } from '../../toolkit/state-machine/api/decorators.js';
import { event } from '../../toolkit/state-machine/api/event.js';
import { StateMachine } from '../../toolkit/state-machine/api/machine.js';
import { decodeCall } from '../../toolkit/state-machine/machines/decode-call.js';
import type { BoundOperation } from '../../toolkit/state-machine/instances/operation.js';
import { toErrorOutcome } from '../../toolkit/state-machine/entry/entry-result.js';
import type { ReplicaCore } from '../../toolkit/state-machine/replica/replica-core.js';
import type { CheckContext, FirstUse, SystemCalls } from '../../toolkit/state-machine/seams/seams.js';
import { defineOperations } from '../../toolkit/state-machine/machines/definition.js';

/** Declares the operations and their roles. Has no state. */
export class SubscriptionsMachine extends StateMachine {
  static override readonly roles = ['decoraft:backend'];
  /** A full node must admit all: consuming begins with `create`, and frees memory. */
  static override readonly commandsThatAddData = [];

  @sub consume = event<() => unknown>();

  @cmd create(): void {}
  @cmd delete(): void {}

  @cmd({ roles: ['decoraft:admin'] }) skip(): void {}
}

defineOperations(SubscriptionsMachine, {
  format: 1,
  machine: 'SubscriptionsMachine',
  operations: [CONSUME_NAMED, CREATE_NAMED, DELETE_NAMED, SKIP_NAMED],
  types: {},
});

/** The changes that the commands of {@link SubscriptionsMachine} make. */
interface NamedCommands {
  create(selection: NamedSelection, whenFull: WhenFull | null): EventContracts;
  delete(selection: NamedSelection): boolean;
  skip(selection: NamedSelection, position: string, principal: Principal | undefined): boolean;
}

/** Checks and runs the calls on named subscriptions, which need the permission for each of their events too. */
export class NamedCalls implements SystemCalls {
  readonly machine = SUBSCRIPTIONS_MACHINE;
  readonly #core: ReplicaCore;
  readonly #named: NamedCommands;

  constructor(core: ReplicaCore, named: NamedCommands) {
    this.#core = core;
    this.#named = named;
  }

  run(call: Call, session: SessionId | undefined, principal: Principal | undefined): Outcome {
    const { codec, commands, dispatcher, options } = this.#core;
    const change = (bound: BoundOperation): unknown => {
      const [selection, last] = splitNamedArguments(bound.read(call.args));
      if (call.operation === DELETE_NAMED.id) return this.#named.delete(selection);
      if (call.operation === SKIP_NAMED.id) return this.#named.skip(selection, last as string, principal);
      return this.#named.create(selection, last as WhenFull | null);
    };
    const position = commands.nextPosition(session, principal);
    let outcome: Outcome;
    try {
      outcome = { kind: 'value', value: codec.encode(change(dispatcher.resolve('cmd', call))) };
    } catch (thrown) {
      outcome = toErrorOutcome(codec, thrown);
    }
    options.onCommand?.(call, position, outcome);
    return outcome;
  }

  check<Checked extends Call>(call: Checked, context: CheckContext): Checked {
    if (this.findFirstUse(call, context.checkAccess))
      throw new DecoraftError('SchemaMismatch', 'the group has not activated the events of the subscription');
    return this.#useFirstName(this.#core.checker.checkDeclared(call, context), context);
  }

  /** A subscription is stored with the first name of its machine, so that consumers find it with any name. */
  #useFirstName<Checked extends Call>(call: Checked, { kind }: CheckContext): Checked {
    const { codec, dispatcher, machines } = this.#core;
    const args = dispatcher.resolve(kind, call).read(call.args);
    const [[, name]] = splitNamedArguments(args);
    const { firstName = name } = machines.find(machines.translateId(machineId(name))) ?? {};
    return firstName === name ? call : { ...call, args: codec.encode(args.with(1, firstName)) };
  }

  findFirstUse(call: Call, checkAccess?: CheckAccess): FirstUse | undefined {
    const [name, machineName, events] = this.#admit(call, checkAccess);
    // A later version may have removed an event.
    if (call.operation === DELETE_NAMED.id || call.operation === SKIP_NAMED.id) return undefined;
    const { machines } = this.#core;
    const targetId = machines.translateId(machineId(machineName));
    const target = [...machines.registered()].find(({ id }) => id === targetId);
    if (!target) {
      const message = `subscription ${name}: the group has no machine ${machineName.slice(0, 100)}`;
      throw new DecoraftError('NotFound', message);
    }
    const added = events.filter((id) => !machines.activations.of(target.id)?.operations.has(id));
    const unknown = added.find((id) => target.operations.get(id)?.kind !== 'sub');
    if (unknown !== undefined)
      throw new DecoraftError(
        'Unimplemented',
        `subscription ${name}: ${machineName} has no @sub with id ${unknown}`,
      );
    return added.length > 0 ? { machine: target.id, name: 'a named subscription' } : undefined;
  }

  checkSubscription(parameters: readonly unknown[], checkAccess: CheckAccess): void {
    this.#authorizeEvents(splitNamedArguments(parameters)[0], checkAccess);
  }

  /** Returns the selection of a call, if both are valid and allowed. */
  #admit(call: Call, checkAccess: CheckAccess | undefined): NamedSelection {
    const { checker, codec, machines } = this.#core;
    const own = machines.find(this.machine)!.newest;
    const kind = own.operations.get(call.operation)?.kind ?? 'cmd';
    const readArguments = () => decodeCall(kind, own, call, { codec });
    if (checkAccess) checker.authorize(call, checkAccess, readArguments);
    const [selection] = splitNamedArguments(readArguments());
    checkNamedSelection(selection);
    if (checkAccess) this.#authorizeEvents(selection, checkAccess);
    return selection;
  }

  /** A named subscription selects all parameters, so `authorize` receives no arguments. */
  #authorizeEvents([, name, events]: NamedSelection, checkAccess: CheckAccess): void {
    const { checker, machines } = this.#core;
    const machine = machines.translateId(machineId(name));
    for (const operation of events) {
      if (checker.findClass(machine, operation))
        checker.authorize({ machine, operation }, checkAccess, () => []);
    }
  }
}
