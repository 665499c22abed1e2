import { DecoraftError, type Logger, type Random } from '../base/index.js';
import { type Configuration, type HardState, type Index, NO_NODE, type NodeId } from './entry.js';
import type { InflightLimits } from './inflights.js';
import type { LogReader } from './log-store.js';

const MEBIBYTE = 1024 * 1024;

export interface RaftOptions {
  /** This server's id. Not empty. */
  readonly id: NodeId;
  /** Read access to the log store. Everything in it must be durable at the start. */
  readonly log: LogReader;
  /** The stored hard state. */
  readonly hardState: HardState;
  /**
   * The members as of `applied`. Later changes take effect when they are applied. A server that is not a
   * voter never campaigns.
   */
  readonly configuration: Configuration;
  /**
   * The last index that the state machine has applied. Later entries are handed out. Defaults to the last
   * compacted index, which is 0 for a log that was never compacted.
   */
  readonly applied?: Index;
  /**
   * Election timeout in ticks, drawn from [this, twice this) (§5.2); longer after failed elections. Must be
   * above `heartbeatTicks`.
   */
  readonly electionTicks: number;
  /** Ticks between heartbeats. At least 1, below `electionTicks`. */
  readonly heartbeatTicks: number;
  /**
   * Run a pre-vote before each election, so that a server that was partitioned does not disrupt the group
   * (thesis §9.6). True by default.
   */
  readonly preVote?: boolean;
  /**
   * A leader steps down if no majority responds within an election timeout, and a server that has a leader
   * grants no votes (thesis §6.2). True by default.
   */
  readonly checkQuorum?: boolean;
  /** Maximum bytes of data in one AppendRequest; 1 MiB by default. A larger entry is sent on its own. */
  readonly maxMessageBytes?: number;
  /** Maximum unacknowledged AppendRequests per peer; 256 by default. */
  readonly maxInflightMessages?: number;
  /** Maximum unacknowledged bytes of data per peer; 16 MiB by default. */
  readonly maxInflightBytes?: number;
  /**
   * Maximum bytes of uncommitted proposals; 64 MiB by default. A proposal of any size is accepted if there
   * are no others.
   */
  readonly maxUncommittedBytes?: number;
  /** Maximum bytes of committed entries that are handed out and not applied yet; 16 MiB by default. */
  readonly maxCommittedBytes?: number;
  /**
   * Leadership priority from 0 to 255; 0 by default. A voter rejects candidates of lower priority unless
   * their log is newer than its own. If such a candidate wins anyway, it transfers leadership to that voter,
   * once per election.
   */
  readonly priority?: number;
  /**
   * How reads are confirmed: `safe` (default) needs a round of heartbeats. `lease` relies on the latest round
   * that a majority answered, for as long as no other leader can have been elected since, measured in ticks
   * (thesis §6.4.1); this requires `checkQuorum`.
   */
  readonly readOnlyOption?: 'safe' | 'lease';
  /**
   * Returns the last entry that a peer may be unable to apply; 0 by default. Once a snapshot covers that entry, a
   * peer that lacks it receives the snapshot, as if the log were compacted.
   */
  readonly getRetiredIndex?: () => number;
  /** Random source for election timeouts. */
  readonly random: Random;
  /** Silent by default. */
  readonly logger?: Logger;
}

/** Validated options, with defaults filled in. Constant while the server runs. */
export interface RaftSettings {
  readonly electionTicks: number;
  readonly heartbeatTicks: number;
  readonly preVote: boolean;
  readonly checkQuorum: boolean;
  readonly maxMessageBytes: number;
  readonly maxUncommittedBytes: number;
  readonly maxCommittedBytes: number;
  readonly inflightLimits: InflightLimits;
  readonly priority: number;
  readonly readOnlyOption: 'safe' | 'lease';
  readonly getRetiredIndex: () => number;
}

/**
 * Validates the options and fills in the defaults.
 *
 * @throws DecoraftError `InvalidArgument`, naming the option.
 */
export function resolveRaftSettings(options: RaftOptions): RaftSettings {
  const { configuration, electionTicks, heartbeatTicks, id } = options;
  if (id === NO_NODE) throw invalid('id must not be empty');
  if (configuration.voters.includes(NO_NODE))
    throw invalid('configuration.voters must not contain an empty id');
  if (new Set(configuration.voters).size < configuration.voters.length) {
    throw invalid(`configuration.voters has duplicates: ${configuration.voters.join(', ')}`);
  }
  const limit = (name: LimitName, byDefault: number): number => atLeastOne(name, options[name] ?? byDefault);
  atLeastOne('heartbeatTicks', heartbeatTicks);
  atLeastOne('electionTicks', electionTicks);
  if (electionTicks <= heartbeatTicks) {
    throw invalid(`electionTicks must be above heartbeatTicks (${heartbeatTicks}), got ${electionTicks}`);
  }
  const { priority = 0, readOnlyOption = 'safe' } = options;
  if (!Number.isInteger(priority) || priority < 0 || priority > 255) {
    throw invalid(`priority must be an integer from 0 to 255, got ${priority}`);
  }
  if (readOnlyOption === 'lease' && options.checkQuorum === false) {
    throw invalid("readOnlyOption 'lease' requires checkQuorum; enable it or use 'safe'");
  }
  return {
    electionTicks,
    heartbeatTicks,
    preVote: options.preVote ?? true,
    checkQuorum: options.checkQuorum ?? true,
    maxMessageBytes: limit('maxMessageBytes', MEBIBYTE),
    maxUncommittedBytes: limit('maxUncommittedBytes', 64 * MEBIBYTE),
    maxCommittedBytes: limit('maxCommittedBytes', 16 * MEBIBYTE),
    priority,
    readOnlyOption,
    getRetiredIndex: options.getRetiredIndex ?? (() => 0),
    inflightLimits: {
      maxMessages: limit('maxInflightMessages', 256),
      maxBytes: limit('maxInflightBytes', 16 * MEBIBYTE),
    },
  };
}

type LimitName = Extract<keyof RaftOptions, `max${string}`>;

function atLeastOne(name: string, value: number): number {
  if (!Number.isSafeInteger(value) || value < 1) {
    throw invalid(`${name} must be an integer of at least 1, got ${value}`);
  }
  return value;
}

function invalid(message: string): DecoraftError {
  return new DecoraftError('InvalidArgument', message);
}
