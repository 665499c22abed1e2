/** An operator replaces the state of one entity. `features/repair/` has the overview. */
import type { MachineId } from '../../toolkit/protocol/index.js';

/** The change of one row of a table. Key and value are encoded like the state of a machine. */
export interface RowRepair {
  readonly table: string;
  readonly key: Uint8Array;
  /** Empty to delete the row. */
  readonly value: Uint8Array;
}

/** Proposed by the leader for an operator. Its result is a {@link RepairStatus}. */
export interface RepairProposal {
  readonly kind: 'repair.entity';
  /** The name that the operator's computer reports. The entry also has the authenticated principal. */
  readonly operator: string;
  /** The log time at which the corrected replay began. 0 if the state is that of an earlier moment. */
  readonly sinceMs: number;
  readonly machine: MachineId;
  readonly key: string;
  /** The entry that had last changed the entity in the state that the operator saw; 0 if it did not exist. */
  readonly changedAt: number;
  /** A hash of that state. Only a request has it: the leader checks it, and logs the repair without it. */
  readonly seenHash?: string | undefined;
  /** The new fields and timers, as the record of an entity. Empty to destroy the entity. */
  readonly record: Uint8Array;
  /** Whether {@link rows} replace all rows, instead of changing some. */
  readonly clearsTables: boolean;
  readonly rows: readonly RowRepair[];
}

/** The most bytes of one entry with repairs. */
export const MAX_REPAIR_BYTES = 8 * 2 ** 20;
/** The group stores linked repairs without a break, so that no query sees a part of them. */
export const MAX_LINKED_REPAIRS = 5_000;

/** The repairs of entities that transactions have changed together. All of them apply, or none. */
export interface LinkedRepairProposal {
  readonly kind: 'repair.linked';
  readonly repairs: readonly RepairProposal[];
}

export const listRepairs = (proposal: LinkedRepairProposal | RepairProposal): readonly RepairProposal[] =>
  proposal.kind === 'repair.entity' ? [proposal] : proposal.repairs;

/** `changed`: the entity no longer has the state that the operator saw, and was left alone. */
export type RepairStatus = 'repaired' | 'changed';

export type RepairResult =
  | { readonly kind: RepairStatus; readonly index: number }
  | { readonly kind: 'refused'; readonly reason: string };

/** The response to `GROUP_METHOD.repair`. After `moved`, the request belongs to that child of a split. */
export type RepairResponse = RepairResult | { readonly kind: 'moved'; readonly group: string };
