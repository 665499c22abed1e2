/** The request and the response of `GROUP_METHOD.rollBack`. */

export interface RollbackRequest {
  /** Registered names. By default, the machines that the group's last deployment has changed. */
  readonly machines?: readonly string[] | undefined;
  /**
   * The release to run: by default the one before the last deployment, so a repeated request goes no further back.
   * `newest` undoes a rollback, by default of all machines. A number must be one of the last four that have run.
   */
  readonly to?: number | 'newest' | undefined;
  /** Only returns the steps. */
  readonly isDryRun?: boolean | undefined;
}

/** The switch of one machine. */
export interface RollbackStep {
  readonly machine: string;
  /** The numbers of the active release and of the requested one. Equal if there is nothing left to do. */
  readonly from: number;
  readonly to: number;
  /** The log time at which the group switched to the machine's newest release, in milliseconds since 1970. */
  readonly deployedAtMs: number;
  /** The consequences that the operator should read first. */
  readonly notes: readonly string[];
  /** The reason why this step is impossible, with the way out. */
  readonly refusal?: string | undefined;
}
