import type { FailedCleanup } from '../../toolkit/protocol/index.js';

/** Selects the data to find, export or erase: all that a principal owns, or one entity or run. */
export type DataSubject =
  | {
      readonly principal: string;
      /**
       * Adds the entities that the principal's own call has created under any key, and to which no other user,
       * backend or shared entity has sent a command. Others may still read those, as in a team.
       */
      readonly includesCreated?: boolean;
    }
  | {
      /** The registered name of the entities or of the workflow. */
      readonly machine: string;
      /** The key of the entity, or the ID of the run. */
      readonly key: string;
    };

/** An entity or a run. */
export interface DataLocation {
  readonly group: string;
  readonly machine: string;
  readonly key: string;
}

/** The data of a {@link DataSubject} in a cluster. */
export interface DataReport {
  /** Entities and runs, each with its tables, index entries and timers. */
  readonly entities: readonly DataLocation[];
  /** Pending messages and dead letters to those entities and runs. */
  readonly messages: number;
  /** Pending messages and dead letters that the subject has sent or caused to other receivers. These stay. */
  readonly sharedMessages: number;
  /** Unread events in named subscriptions. */
  readonly events: number;
  readonly sessions: number;
  /** The keys of the principal, plus the results that its entities have returned. Counted in each part. */
  readonly idempotencyKeys: number;
  /** Entities and runs that the principal has created, enlarged or caused, but does not own. Neither exported nor erased. */
  readonly shared: readonly DataLocation[];
  /** One sentence for each place that may have further data, which an erasure cannot recognise or reach. */
  readonly unknown: readonly string[];
}

/** The data that an erasure has removed. Times are milliseconds since 1970. */
export interface ErasureReport extends DataReport {
  /** A hash of the subject, under which the leader has logged the erasure. */
  readonly fingerprint: string;
  /** Release by hand what these entities have held elsewhere: no later erasure can. */
  readonly failedCleanups: readonly FailedCleanup[];
  /** By then, no running node has a copy on its disk. */
  readonly goneFromNodesMs: number;
  /** The same for the continuous backup; `undefined` without one. */
  readonly goneFromBackupMs: number | undefined;
}

/** One item of an export. `data` is JSON: Maps and Sets are lists, and bytes are Base64. */
export type ExportedData =
  | (DataLocation & { readonly kind: 'entity'; readonly data: unknown })
  | (DataLocation & { readonly kind: 'row'; readonly table: string; readonly data: unknown })
  | { readonly kind: 'message'; readonly group: string; readonly data: unknown };
