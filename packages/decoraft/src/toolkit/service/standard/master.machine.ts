import { compareText } from '../../base/index.js';
import type { MachineId, Operation, OperationKind, OperationTable } from '../../protocol/index.js';
import { qry, StateMachine } from '../../state-machine/index.js';
import type { MachineRecord } from './records.js';

/** A machine as registered with its replica. */
export interface KnownMachine {
  readonly id: MachineId;
  readonly name: string;
  readonly table: OperationTable;
  readonly operations: ReadonlyMap<number, Operation>;
}

/**
 * Lists the machines of a group. Has no state of its own: reads the replica of the node that replies.
 * Registered as `MASTER_NAME` in every group.
 */
export class Master extends StateMachine {
  /** It has no commands. */
  protected static readonly $withoutRollback = true;
  static override readonly roles = ['decoraft:admin'];

  readonly #registered: () => Iterable<KnownMachine>;

  /** @param registered Returns the current machines of the group. */
  constructor(registered: () => Iterable<KnownMachine>) {
    super();
    this.#registered = registered;
  }

  /**
   * Machines registered on the node that replies, sorted by name. Does not include the built-in machines
   * `MASTER_NAME` and `CONFIGURATION_NAME`.
   */
  @qry machines(): readonly MachineRecord[] {
    return Array.from(this.#registered(), toRecord).toSorted((left, right) =>
      compareText(left.name, right.name),
    );
  }
}

function toRecord({ id, name, operations, table }: KnownMachine): MachineRecord {
  return {
    name,
    id,
    className: table.machine,
    operations: Array.from(operations.values(), toOperation),
  };
}

function toOperation({ id, kind, name }: Operation): { name: string; id: number; kind: OperationKind } {
  return { name, id, kind };
}
