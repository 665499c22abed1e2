/** Name of the journal machine on every node. */
export const JOURNAL = 'journal';

/** Proxy addresses by node address. */
export type Routes = Readonly<Record<string, string>>;

/** Information about a node, besides its machine. */
export interface NodeProbe {
  readonly applied: number;
  readonly hash: string;
  readonly term: number;
  /** Last index in the latest snapshot. */
  readonly snapshot: number;
  readonly residentBytes: number;
}
