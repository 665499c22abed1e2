import type { Brand } from '../base/index.js';

/**
 * A server's unique id within its cluster. The empty string ({@link NO_NODE}) means "none" and is never a
 * valid id.
 */
export type NodeId = Brand<string, 'NodeId'>;
/** A logical clock of elections (§5.1); 0 before the first. */
export type Term = Brand<number, 'Term'>;
/** A position in the log. The first entry has index 1; 0 is the position before it. */
export type Index = Brand<number, 'Index'>;

export const nodeId = (value: string): NodeId => value as NodeId;
export const toTerm = (value: number): Term => value as Term;
export const toIndex = (value: number): Index => value as Index;

export const NO_NODE = nodeId('');

/**
 * - `normal`: a command for the state machine. Empty data is the no-op that starts a term (§8).
 * - `configuration`: an encoded `ConfigurationChange`.
 */
export type EntryKind = 'normal' | 'configuration';

export interface Entry {
  readonly term: Term;
  readonly index: Index;
  readonly kind: EntryKind;
  readonly data: Uint8Array;
}

/** An entry before it has an index and a term. */
export type ProposedEntry = Pick<Entry, 'kind' | 'data'>;

/**
 * State that must be durable before a server responds to any message (figure 2, "persistent state on all
 * servers").
 */
export interface HardState {
  readonly term: Term;
  /** The candidate that received this server's vote in `term`; `NO_NODE` if none did. */
  readonly vote: NodeId;
  /** A hint that saves work after a restart. Losing the latest value is harmless. */
  readonly commit: Index;
}

/**
 * The members at one point of the log (etcd's ConfState).
 *
 * The configuration is joint while `votersOutgoing` is not empty: every decision then needs a majority of
 * `voters` and a majority of `votersOutgoing` (§6, thesis §4.3). Lists have no duplicates and keep the order
 * in which members were added.
 *
 * Invariants:
 * - `voters` and `learners` are disjoint.
 * - `learnersNext` is a subset of `votersOutgoing`, disjoint from `voters` and `learners`.
 * - Unless joint, `learnersNext` is empty and `autoLeave` is false.
 */
export interface Configuration {
  /** The voters. While joint, the incoming half: the voters after the transition. */
  readonly voters: readonly NodeId[];
  /** While joint, the outgoing half: the voters before the transition. Empty if not joint. */
  readonly votersOutgoing: readonly NodeId[];
  /** Members that receive the log without voting (thesis §4.2.1). */
  readonly learners: readonly NodeId[];
  /** Outgoing voters that become learners when the joint configuration ends. Until then they vote. */
  readonly learnersNext: readonly NodeId[];
  /** Whether the leader leaves the joint configuration automatically once it is in effect. */
  readonly autoLeave: boolean;
}
