import { DecoraftError } from '../../base/index.js';
import { type Call, isReservedMachine, type MachineId, type OperationKind } from '../../protocol/index.js';
import type { ValueCodec } from '../api/machine.js';
import type { MachineRegistry } from './machine-registry.js';
import type { RegisteredMachine } from '../machines/registration.js';
import { getOperation } from '../machines/decode-call.js';
import { BoundOperation } from '../instances/operation.js';
import type { CommandObserver, RunKind } from '../instances/command-method.js';
import type { UserCalls } from '../supervision/user-calls.js';

/** Returns the observer of a method, for metrics. */
export type FindObserver = (
  kind: RunKind,
  machine: Pick<RegisteredMachine, 'name'>,
  method: string,
) => CommandObserver | undefined;

/** Finds the operation that a call names. */
export class MachineDispatcher {
  /** Set it before the first call. */
  findObserver: FindObserver = () => undefined;
  readonly #machines: MachineRegistry;
  readonly #codec: ValueCodec;
  readonly #calls: UserCalls;
  /** The operations that were called since the last activation, by machine and operation. */
  readonly #bound = new Map<MachineId, Map<number, BoundOperation>>();
  /** Most calls of a batch have the same operation. */
  #lastBound: BoundOperation | undefined;

  constructor(machines: MachineRegistry, codec: ValueCodec, calls: UserCalls) {
    this.#machines = machines;
    this.#codec = codec;
    this.#calls = calls;
    machines.activations.onChange(() => {
      this.#bound.clear();
      this.#lastBound = undefined;
    });
  }

  /** @throws DecoraftError `NotFound` for an unknown machine, `Unimplemented` for an unknown operation. */
  resolve(kind: OperationKind, call: Call): BoundOperation {
    let bound = this.#lastBound;
    if (bound?.operation.id !== call.operation || bound.machine.id !== call.machine)
      bound = this.#bound.get(call.machine)?.get(call.operation);
    return (this.#lastBound = bound?.operation.kind === kind ? bound : this.#bind(kind, call));
  }

  /**
   * Logged calls use the table that the group has activated, so replicas with different code get the same
   * result. Queries need none: a new machine has its initial state until its first command activates it.
   */
  #bind(kind: OperationKind, call: Call): BoundOperation {
    const { machine: id } = call;
    this.#machines.assertNotRemoved(id);
    const { active: machine, newest } = this.#machines.find(id) ?? {};
    const table = kind === 'qry' || isReservedMachine(id) ? machine : this.#machines.activations.of(id);
    if (!machine || !table)
      throw new DecoraftError(
        'NotFound',
        `no machine has id ${id} in this group, or not all members have it yet`,
      );
    const operation = getOperation(kind, table, call);
    const bound = new BoundOperation({
      machine,
      instances: this.#machines.getInstances(id),
      table,
      operation,
      newest: newest?.operations.get(operation.id),
      codec: this.#codec,
      calls: this.#calls,
      observer: kind === 'sub' ? undefined : this.findObserver(kind, machine, operation.name),
      liveObserver: kind === 'qry' ? this.findObserver('live', machine, operation.name) : undefined,
    });
    const operations = this.#bound.getOrInsertComputed(id, () => new Map());
    operations.set(operation.id, bound);
    return bound;
  }
}
