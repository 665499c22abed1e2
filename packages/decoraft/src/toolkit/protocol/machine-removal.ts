/** The entry of `AdminService.removeMachine`, and its preview. */

/** Proposed by the leader for an operator. Has no effect when it is repeated. */
export interface MachineRemovalProposal {
  /** The second kind lets the group activate a removed machine again, without its data. */
  readonly kind: 'remove-machine' | 'reuse-machine';
  readonly name: string;
}

/** The data that the removal of a machine deletes in one group, in addition to its fields and tables. */
export interface MachineContents {
  /** 0 for a single machine. */
  readonly entities: number;
  readonly timers: number;
  /** Their unread events are deleted too. */
  readonly namedSubscriptions: readonly string[];
}
