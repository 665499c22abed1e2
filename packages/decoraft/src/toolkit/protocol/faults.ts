/** Calls that have run out of time, memory or stack: as the log, the nodes and operators exchange them. */
import {
  type CallIdentity,
  type CallPosition,
  type Fault,
  MAX_CALL_DEPTH,
  unreachable,
} from '../base/index.js';
import { DEFAULT_GROUP } from './ids.js';

/** A call with its fault, for operators. */
export interface FaultReport extends CallIdentity, Fault {
  /** The session of a client's command. */
  readonly session?: number | undefined;
  /** The arguments as text, shortened. Empty if they are unknown. */
  readonly args: string;
}

/** Proposed by the leader: an earlier call of the log fails, and no replica may run it. */
export interface VerdictProposal {
  readonly kind: 'verdict';
  readonly position: CallPosition;
  readonly report: FaultReport;
  /** Whether the later calls with the same {@link getCulprit} fail too, as far as they precede the verdict. */
  readonly includesRepeats: boolean;
}

/** A call that has failed for a fault. */
export interface FailedCall extends FaultReport {
  /** Milliseconds since 1970. */
  readonly timeMs: number;
  /** The entry of the call; `undefined` for a query or a check, which only one node has run. */
  readonly index?: number | undefined;
}

/** A call of the log that has had a fault, and has no verdict yet. The group applies nothing after it. */
export interface UndecidedCall {
  readonly position: CallPosition;
  /** `undefined` while this node only has the position. */
  readonly report: FaultReport | undefined;
  /** The terms whose leaders may have finished the call. Only the current leader lists them. */
  readonly missingTerms: readonly number[];
  /** The members that have not responded to this node. */
  readonly silentMembers: readonly string[];
  readonly waitedMs: number;
}

/** The response of `GROUP_METHOD.listFaults`. */
export interface FaultList {
  readonly undecided: UndecidedCall | undefined;
  /** The latest, the newest first. */
  readonly failed: readonly FailedCall[];
}

/** The faults that the members of a group report together. */
export interface GroupFaults {
  readonly undecided: UndecidedCall | undefined;
  /** The newest first. A call of the log appears once, although every member reports it. */
  readonly failed: readonly ReportedCall[];
  /** The members that did not respond, so that their failed queries are missing. */
  readonly unreachable: readonly string[];
}

export interface ReportedCall extends FailedCall {
  /** The node that has run the query or check; `undefined` for a call of the log. */
  readonly node?: string | undefined;
}

/** The request of `GROUP_METHOD.decideCall`: an operator decides the {@link UndecidedCall} in this entry. */
export interface CallDecision {
  readonly index: number;
  /** `skip` fails the call. `run` runs it once more, without limits. */
  readonly action: 'skip' | 'run';
}

/**
 * Returns a text that is equal for calls that count as repeats of each other: those of one method by one user. For a
 * trusted caller, which serves many users, they must also have the same key, or else the same arguments.
 */
export function getCulprit({ argumentsHash, key, method, user }: CallIdentity): string {
  if (user !== undefined) return `${method} by the user ${JSON.stringify(user)}`;
  if (key !== undefined) return `${method} for the key ${JSON.stringify(key)}`;
  return `${method} with the arguments #${argumentsHash ?? 0}`;
}

/** Returns the command line that skips the {@link UndecidedCall} in an entry. */
export function formatSkipCommand(group: string, index: number): string {
  return group === DEFAULT_GROUP
    ? `decoraft group skip ${index}`
    : `decoraft group skip ${index} --group ${group}`;
}

/** Says why a group waits, and what to do. Every client may read this text, so it has no arguments and no stack. */
export function describeUndecided(group: string, { position, report, silentMembers }: UndecidedCall): string {
  const problem = `${report?.method ?? 'a call'} exceeds a limit, but an earlier leader may have acknowledged it`;
  const restart = silentMembers.length > 0 ? `start ${silentMembers.join(' and ')} again, or ` : '';
  return `${problem}; ${restart}run \`${formatSkipCommand(group, position.index)}\``;
}

/** Says which limit a call has exceeded, and what to do. Callers receive this text, so it has no stack. */
export function describeFault(method: string, { cause, hadShortLimit, limitMs }: Fault): string {
  const reason = hadShortLimit ? ', which earlier faults have shortened for a minute' : '';
  switch (cause) {
    case 'time':
      return `${method} exceeded its time limit of ${limitMs} ms${reason}; look for an endless loop or a slow regular expression, divide the work, or raise settings.callTimeoutMs`;
    case 'memory':
      return `${method} exceeded its memory limit, half of the free heap; create less data in one call`;
    case 'stack':
      return `${method} exceeded its stack limit of ${MAX_CALL_DEPTH} nested functions; replace the recursion, or the spread of a long list, with a loop`;
    case 'crash':
      return `${method} was running when its process ended, probably at the memory limit; create less data in one call`;
    default:
      return unreachable(cause);
  }
}
