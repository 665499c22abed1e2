import type { Clock, Logger, PendingWaits, Random } from '../../base/index.js';
import type { Channel, ChannelPool, WorkScheduler } from '../../rpc/index.js';

/** Connections to other servers, shared by all groups of this server. */
export interface Channels extends Pick<ChannelPool, 'channel' | 'lastError' | 'peek'> {
  /** See `PeerWatch`. Absent while the group does not run. */
  readonly watch?: { noteMessage(address: string): void; noteReplaced(address: string): void } | undefined;
  /**
   * Runs `download` with a new connection, on which it delays no other message. Waits while several others
   * run for this address. Also rejects like `openChannel`. The channel is for one stream, each item of which is
   * only valid until the next is requested.
   */
  withOwnChannel(
    address: string,
    signal: AbortSignal,
    download: (channel: Channel) => Promise<void>,
  ): Promise<void>;
}

/** The size of something that is expensive to measure. */
export interface SpaceGauge {
  /** Returns the result of the last measurement, and an upper bound for the current size. Must be cheap. */
  read(): { readonly measuredBytes: number; readonly maxBytes: number };
  /** Measures again, without blocking the event loop for long. May reject. */
  measure(): Promise<unknown>;
}

/** The JavaScript heap of the process, without garbage. */
export interface HeapGauge extends SpaceGauge {
  /** The size at which the process ends. */
  readonly limitBytes: number;
}

/**
 * Everything nondeterministic that a node uses. Production passes the real clock, disk and network; tests and
 * the simulator pass their own.
 */
export interface HostPorts {
  readonly clock: Clock;
  /** The host's uptime. Absent if the monotonic clock counts a sleep by itself, as on macOS and Windows. */
  readonly readUptimeMs?: (() => number) | undefined;
  /** Cryptographic in production: it seeds the random numbers of commands. */
  readonly random: Random;
  readonly logger: Logger;
  readonly heap: HeapGauge;
  /** The heap together with binary data, limited by the container or the computer. */
  readonly memory: HeapGauge;
  /** Shared by all groups of this server. */
  readonly scheduler: WorkScheduler;
  /** Lists operations that take longer than usual. */
  readonly waits: PendingWaits;
  /** Connections to the other servers. Messages may be lost, repeated and reordered. */
  readonly channels: Channels;
  /**
   * Calls `callback` once, after the input available now has been processed and before waiting for new input.
   * This batches the work of one turn. Must never call it synchronously.
   */
  readonly soon: (callback: () => void) => void;
}
