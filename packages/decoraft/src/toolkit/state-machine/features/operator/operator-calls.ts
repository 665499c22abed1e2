/**
 * # Changes by an operator
 *
 * An administrator can call an internal command, send a command to many entities, and replace one value in the state.
 * All arrive as commands: see `protocol/operator-calls.ts`. An edit runs like a method that assigns the value, so
 * transactions, indexes, live queries, snapshots and splits need no code here. `value-slot.ts` finds the
 * value and checks its type.
 */
import { type CheckAccess, DecoraftError, type Principal } from '../../../base/index.js';
import {
  type Call,
  CALL_INTERNAL,
  EDIT_VALUE,
  type EditableValue,
  isOperatorCommand,
  type OperationId,
  OPERATOR_MACHINE,
  OPERATOR_NAME,
  type Outcome,
  type RangeSelection,
  SEND_EACH,
  type SessionId,
  toJson,
} from '../../../protocol/index.js';
import { decodeCall, getOperation } from '../../machines/decode-call.js';
import { DERIVED_REASON, isDerived, writeOriginal } from '../../registry/derived.js';
import type { CommandMethod } from '../../instances/command-method.js';
import { toErrorOutcome } from '../../entry/entry-result.js';
import type { CallTable, RegisteredMachine } from '../../machines/registration.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { CheckContext, ReplicaFeature, FirstUse, SystemCalls } from '../../seams/seams.js';
import { authorizeOperator, findActivatedId, findWriteObstacle, runIntervention } from './intervention.js';
import { ShortageError } from '../../entry/shortage.js';
import { ValueSlot } from './value-slot.js';
import type { Address } from '../../entry/delivery.js';
import { CallContext } from '../../realm/context.js';
import { runInContext } from '../../realm/realm.js';
import { PROCESS_SOURCES } from '../../realm/sources.js';

const TABLE: CallTable = {
  name: OPERATOR_NAME,
  operations: new Map([EDIT_VALUE, CALL_INTERNAL, SEND_EACH].map((operation) => [operation.id, operation])),
  types: {},
};

type EditArguments = readonly [path: readonly string[], seen: string, value: string];
type CallArguments = readonly [machine: string, operation: OperationId, args: readonly unknown[]];
type EachArguments = readonly [...CallArguments, range: RangeSelection];

export class OperatorCalls implements ReplicaFeature {
  readonly calls: SystemCalls = {
    machine: OPERATOR_MACHINE,
    run: (call, session, principal) => this.#run(call, session, principal),
    check: (call, context) => {
      this.#check(call, context);
      return call;
    },
    findFirstUse: (call, checkAccess) => this.#findFirstUse(call, checkAccess),
  };
  readonly #core: ReplicaCore;

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  /**
   * Returns the table that describes a call, if it is an operator's. The group never activates that table.
   */
  findTable({ machine }: Call): CallTable | undefined {
    return machine === OPERATOR_MACHINE ? TABLE : undefined;
  }

  /**
   * Reads a value for an edit, outside of the log. Returns `undefined` if the path ends before a field.
   *
   * @throws DecoraftError `NotFound`; `InvalidArgument` if the value cannot be edited; `Moved`.
   */
  readValue(path: readonly string[]): EditableValue | undefined {
    const hasKey =
      this.#core.machines.inspect(findActivatedId(this.#core, path[0] ?? ''))?.entities !== undefined;
    if (path.length < (hasKey ? 3 : 2)) return undefined;
    const { instances, key, machine, openSlot } = this.#findTarget(path);
    // Reading a row may run the user's migration.
    const { json, type } = this.#core.calls.runLocal(
      { machine, method: `an edit of ${machine.name}`, key },
      () => {
        const self = instances.read(key);
        const context = new CallContext(undefined, PROCESS_SOURCES, 'an edit');
        context.instance = self.instance;
        context.tables = this.#core.tables.open(self);
        return runInContext(context, () => openSlot(self));
      },
    );
    return { path, key, type, json };
  }

  /** An edit depends on the state, so only its entry can check more than the caller. */
  #check(call: Call, { checkAccess, isApplied, kind }: CheckContext): void {
    getOperation(kind, TABLE, call);
    authorizeOperator(this.#core, TABLE, call, checkAccess);
    this.#readArguments(call);
    // A repeated command must receive its first reply, whatever the group has activated since.
    if (call.operation === CALL_INTERNAL.id && !isApplied) this.#resolveInternal(call);
    if (call.operation === SEND_EACH.id && !isApplied) this.#resolveRange(call);
  }

  /**
   * A release may add an internal command only for a repair. Its call must start the switch, if that is pending.
   */
  #findFirstUse(call: Call, checkAccess: CheckAccess | undefined): FirstUse | undefined {
    if (call.operation === EDIT_VALUE.id) return undefined;
    authorizeOperator(this.#core, TABLE, call, checkAccess);
    const { machines } = this.#core;
    const [name, id] = this.#readArguments(call) as CallArguments;
    const machine = findActivatedId(this.#core, name);
    const operation = machines.find(machine)?.newest.operations.get(id);
    if (!operation || !isOperatorCommand(name, operation)) return undefined;
    const isActive = machines.activations.of(machine)?.operations.get(id)?.internal === true;
    return isActive ? undefined : { machine, name: `${name}.${operation.name}` };
  }

  #run(call: Call, session: SessionId | undefined, principal: Principal | undefined): Outcome {
    if (call.operation === EDIT_VALUE.id) return this.#edit(call, session, principal);
    if (call.operation === SEND_EACH.id) return this.#sendEach(call, session, principal);
    const { codec, commands } = this.#core;
    try {
      const { command, key, where } = this.#resolveInternal(call);
      const outcome = commands.run(command, session, principal);
      if (outcome.kind === 'value')
        this.#report(`called ${where}`, { machine: command.machine, key }, principal);
      return outcome;
    } catch (thrown) {
      return toErrorOutcome(codec, thrown);
    }
  }

  /** Returns the internal command within a call, with checked arguments. */
  #resolveInternal(call: Call) {
    const { codec, dispatcher } = this.#core;
    const [name, operation, args] = this.#readArguments(call) as CallArguments;
    const given = { machine: findActivatedId(this.#core, name), operation, args: codec.encode(args) };
    const bound = dispatcher.resolve('cmd', given);
    if (!isOperatorCommand(bound.machine.name, bound.operation)) {
      const message = `${bound.where} is not an internal command of your machines; call a public command directly`;
      throw new DecoraftError('InvalidArgument', message);
    }
    const command = { ...given, args: bound.check(given.args) };
    return { command, key: bound.instances.keys && String(args[0]), where: bound.where };
  }

  #sendEach(call: Call, session: SessionId | undefined, principal: Principal | undefined): Outcome {
    const { codec, effects, messages, visibleIndex: index } = this.#core;
    return runIntervention(this.#core, call, { session, principal }, () => {
      const { message, where } = this.#resolveRange(call);
      const sender = { machine: OPERATOR_MACHINE, key: undefined };
      const shortage = messages.findShortage(
        message,
        { count: 1, bytes: message.args.length },
        'client',
        sender,
      );
      if (shortage) throw new ShortageError(shortage);
      messages.send([{ ...message, principal, reply: undefined }], sender);
      const action = `sent ${where} to a range of entities`;
      effects.addEffects([
        { kind: 'operator-acted', index, action, key: undefined, operator: principal?.id },
      ]);
      return codec.encode(messages.state.lastChain);
    });
  }

  /** Returns the message within a call, with a checked range and checked arguments. */
  #resolveRange(call: Call) {
    const { codec, dispatcher } = this.#core;
    const [name, operation, args, selection] = this.#readArguments(call) as EachArguments;
    const description = toJson(selection);
    const given = {
      machine: findActivatedId(this.#core, name),
      operation,
      args: codec.encode([description, ...args]),
    };
    const bound = dispatcher.resolve('cmd', given);
    const { keys } = bound.instances;
    if (!keys || !isOperatorCommand(bound.machine.name, { ...bound.operation, internal: true }))
      throw new DecoraftError(
        'InvalidArgument',
        `${bound.where} is not a command of your entities; check the name`,
      );
    const checked = codec.encode(bound.read(given.args));
    const message = { ...given, args: checked, key: undefined, range: keys.ranges.create(selection) };
    return { message, where: bound.where };
  }

  #edit(call: Call, session: SessionId | undefined, principal: Principal | undefined): Outcome {
    const { codec, commands } = this.#core;
    return runIntervention(this.#core, call, { session, principal }, (position) => {
      const [path, seen, value] = this.#readArguments(call) as EditArguments;
      const { key, machine, openSlot, where } = this.#findTarget(path);
      const run = (self: RegisteredMachine): Uint8Array => {
        const slot = openSlot(self);
        if (slot.json !== seen) throw createConflictError(where, slot.json);
        writeOriginal(self, 'edit', () => slot.write(value));
        return codec.encode(undefined);
      };
      const method: CommandMethod = {
        machine,
        name: '$edit',
        where: `an edit of ${machine.name}`,
        observer: undefined,
        run,
      };
      const result = commands.execute(method, position, key, call.args);
      this.#report(`edited ${where}`, { machine: machine.id, key }, principal);
      return result;
    });
  }

  /** Finds the existing instance that a path names. Runs none of its code. */
  #findTarget([name = '', ...rest]: readonly string[]) {
    const { machines } = this.#core;
    const id = findActivatedId(this.#core, name);
    const activated = machines.activations.of(id);
    if (!activated) throw new DecoraftError('NotFound', `the group runs no machine ${name}; check the name`);
    const { active: machine } = machines.find(id)!;
    const { state } = activated;
    const obstacle = isDerived(machine.instance) ? DERIVED_REASON : findWriteObstacle(machine);
    if (obstacle || !state) {
      const reason = obstacle ?? 'its class stores no typed fields';
      throw new DecoraftError(
        'InvalidArgument',
        `${name} cannot be edited, because ${reason}; call a command`,
      );
    }
    const instances = machines.getInstances(id);
    const key = instances.keys && rest.shift();
    if (instances.keys?.exists(key) === false)
      throw new DecoraftError('NotFound', `${name} has no entity ${JSON.stringify(key)}; check the key`);
    const where = [key === undefined ? name : `${name}[${JSON.stringify(key)}]`, ...rest].join('.');
    const openSlot = ({ instance }: RegisteredMachine) =>
      new ValueSlot(instance, state, rest, where, this.#core.semantics.edits);
    return { machine, instances, key, where, openSlot };
  }

  #readArguments(call: Call): readonly unknown[] {
    return decodeCall('cmd', TABLE, call, { codec: this.#core.codec });
  }

  /** Leaves out values and arguments, which may be secret. `decoraft history replay` has them. */
  #report(action: string, { key, machine }: Address, principal: Principal | undefined): void {
    const { effects, options, visibleIndex: index } = this.#core;
    options.onIntervention?.({ machine, key }, action);
    effects.addEffects([{ kind: 'operator-acted', index, action, key, operator: principal?.id }]);
  }
}

function createConflictError(where: string, current: string): DecoraftError {
  const message = `${where} has changed to ${current.slice(0, 200)} since you have read it; check it, and edit again`;
  return new DecoraftError('CommandRejected', message);
}
