/** The comparison of repeated runs with the first: as the log, the nodes and operators exchange it. */
import type { ByteReader, ByteWriter } from '../base/index.js';
import { DEFAULT_GROUP, type MachineId } from './ids.js';

/** A leader's record of the calls up to some entry. Every later run of those calls is compared with it. */
export interface FirstRun {
  /** See `CallDigest`. */
  readonly digest: number;
  /** The leader's version of Node.js: see {@link encodeEngine}. */
  readonly engine: number;
}

export const FIRST_RUN_BYTES = 8;

export function writeFirstRun(writer: ByteWriter, { digest, engine }: FirstRun): void {
  writer.u32(digest).u32(engine);
}

export function readFirstRun(reader: ByteReader): FirstRun {
  return { digest: reader.u32(), engine: reader.u32() };
}

/** Converts a version such as `26.15.1` to one byte for each of its numbers. */
export function encodeEngine(version: string): number {
  return version.split('.', 3).reduce((engine, part) => (engine << 8) | (Number.parseInt(part) & 0xff), 0);
}

export function formatEngine(engine: number): string {
  return `${engine >>> 16}.${(engine >>> 8) & 0xff}.${engine & 0xff}`;
}

/** A value that a command has found in the state: see `ReadTrace`. */
export interface StateRead {
  /** The entry and the machine of the command. */
  readonly index: number;
  readonly machine: MachineId;
  /** Equal on replicas that must find the same value. */
  readonly place: number;
  /** A hash of the value. */
  readonly value: number;
}

/** Calls have had another outcome or effect on this node than in their first run. */
export interface CallsDiffered {
  readonly kind: 'calls-differed';
  /** The first entry that may have the call. All before it had the same effects. */
  readonly firstIndex: number;
  /** The last entry that may have the call. */
  readonly index: number;
  /** The methods that these entries have called, as `machine.method`; at most ten. */
  readonly methods: readonly string[];
  /** The version of Node.js, such as `26.15.1`, on the leader that has reported the first run. */
  readonly firstEngine: string;
  /** The same for this node. */
  readonly engine: string;
}

/** The latest difference between the state of a node and that of its group. */
export interface Divergence {
  /** The entry that `decoraft group accept` takes. */
  readonly index: number;
  /** Names the entries and methods. Every client may read it, so it has no keys and no arguments. */
  readonly description: string;
  /** False while the node answers no calls. */
  readonly isResolved: boolean;
  /** The last entry up to which the node had the acknowledged state; 0 if its state was damaged at an unknown time. */
  readonly rightIndex: number;
}

/** States differ although the calls have agreed, and no majority says which one is right. */
export interface Dispute {
  /** The entry that `decoraft group accept` takes. */
  readonly index: number;
  /** Names the machine and the nodes. */
  readonly description: string;
}

/** The request of `GROUP_METHOD.acceptState`: see `ClusterAdmin.acceptState`. */
export interface AcceptRequest {
  readonly index: number;
  readonly keep?: string | undefined;
}

export function describeDifferingCalls(calls: CallsDiffered): string {
  const { engine, firstEngine, firstIndex, index, methods } = calls;
  const entries = firstIndex === index ? `entry ${index}` : `entries ${firstIndex} to ${index}`;
  const subject = methods.length > 0 ? `${methods.join(' or ')} in ${entries}` : `code up to entry ${index}`;
  const engines =
    engine === firstEngine ? '' : ` (another version of Node.js: ${firstEngine} then, ${engine} now)`;
  return `${subject} differed from its first run${engines}`;
}

/** Returns the command line that lets a group continue although none of its members has the acknowledged state. */
export function formatAcceptCommand(group: string, index: number): string {
  return group === DEFAULT_GROUP
    ? `decoraft group accept ${index}`
    : `decoraft group accept ${index} --group ${group}`;
}
