import {
  backoff,
  type BackoffOptions,
  type Clock,
  DecoraftError,
  EventEmitter,
  type Random,
  rejectOnAbort,
  sleep,
  type StopListening,
  systemClock,
  systemRandom,
} from '../base/index.js';
import type { Channel, ChannelOptions, Probe } from './channel.js';
import { createCancelledError } from './client-channel.js';
import { openChannel } from './open-channel.js';

const DEFAULT_BACKOFF: BackoffOptions = { baseMs: 50, maxMs: 5_000 };
/**
 * How long a server that is reported as silent has to respond to a ping. Slow links get more time, but not
 * much: the handshake, by which they are judged, is also slow on a busy node.
 */
const MIN_PROBE_MS = 150;
const MAX_PROBE_MS = 300;

export interface ChannelPoolOptions extends Omit<ChannelOptions, 'onPulse' | 'onSilenceReport' | 'signal'> {
  /** Called when a probe has made a channel silent, with the addresses of the channels that are not. */
  readonly onSilent?: ((address: string, responsive: readonly string[]) => void) | undefined;
  /** Delays between connection attempts. Default: 50 to 5,000 ms. */
  readonly backoff?: BackoffOptions | undefined;
  readonly random?: Random | undefined;
  /**
   * Opens the channels in place of `openChannel`, and is closed with the pool.
   *
   * @internal
   */
  readonly opener?:
    | { open(address: string, options: ChannelOptions): Promise<Channel>; close(): void }
    | undefined;
}

/** State of one address. */
interface PoolEntry {
  channel: Channel | undefined;
  /** The current attempt, shared by all callers. */
  attempt: Promise<Channel> | undefined;
  /** The time that the channel took to open: several round trips. */
  openingMs: number;
  /** Failures since the last channel that stayed open long enough. */
  failureCount: number;
  /** Monotonic time of the earliest next attempt. */
  notBeforeMs: number;
  /** Ends the wait of the current attempt for that time. */
  waiting: AbortController | undefined;
  /** Why there is no channel; `undefined` before the first failure and while connected. */
  lastError: DecoraftError | undefined;
}

/**
 * Keeps one channel per address and replaces channels that are closed or draining. Attempts to connect to an
 * address back off with jitter, even if each one succeeds and the channel is lost immediately afterwards.
 */
export class ChannelPool {
  /**
   * Before this monotonic time, {@link releaseStale} has nothing to do.
   *
   * @internal
   */
  staleAtMs = Infinity;
  readonly #options: ChannelPoolOptions;
  readonly #clock: Clock;
  readonly #backoff: BackoffOptions;
  readonly #entries = new Map<string, PoolEntry>();
  readonly #closing = new AbortController();
  readonly #events = new EventEmitter<{
    changed: (lost: DecoraftError | undefined) => void;
    pulse: (haveMembersChanged: boolean) => void;
  }>();

  constructor(options: ChannelPoolOptions = {}) {
    this.#options = options;
    this.#clock = options.clock ?? systemClock;
    this.#backoff = options.backoff ?? DEFAULT_BACKOFF;
  }

  /**
   * Returns the open channel, or opens one. Concurrent callers share one attempt. It starts after the
   * backoff, so this takes at most the maximum backoff plus the connect timeout.
   *
   * @param options `signal` makes this caller stop waiting with `Cancelled`. It does not cancel the attempt.
   * @throws DecoraftError As `openChannel` does; `Unavailable` if the pool is closed.
   */
  async channel(
    address: string,
    options: { readonly signal?: AbortSignal | undefined } = {},
  ): Promise<Channel> {
    const open = this.peek(address);
    if (open) return open;
    if (options.signal?.aborted) throw createCancelledError(options.signal);
    if (this.#closing.signal.aborted) throw new DecoraftError('Unavailable', 'the pool is closed');
    const entry = this.#getEntry(address);
    entry.attempt ??= this.#attempt(address, entry);
    const { signal } = options;
    return signal ? rejectOnAbort(entry.attempt, signal, () => createCancelledError(signal)) : entry.attempt;
  }

  /** If an attempt to connect to this address waits for its backoff, starts it now. */
  skipBackoff(address: string): void {
    this.#entries.get(address)?.waiting?.abort();
  }

  /** Returns the open channel, if any. Never connects. */
  peek(address: string): Channel | undefined {
    const channel = this.#entries.get(address)?.channel;
    return channel?.isOpen ? channel : undefined;
  }

  /** Pings the server at this address, if it is connected. */
  probe(address: string): Probe | undefined {
    const channel = this.peek(address);
    if (!channel) return undefined;
    const probe = channel.probe();
    const isResponsive = (other: string): boolean => this.peek(other)?.isSilent === false;
    return {
      conclude: () => {
        const wasSilent = channel.isSilent;
        probe.conclude();
        if (channel.isSilent && !wasSilent)
          this.#options.onSilent?.(address, [...this.#entries.keys()].filter(isResponsive));
      },
    };
  }

  /** Closes the channel to this address once it is idle. The next call of {@link channel} opens a new one. */
  release(address: string): void {
    this.#entries.get(address)?.channel?.closeWhenIdle();
  }

  /**
   * Like {@link release}, for all channels that their servers may have closed. A call that is sent on such a channel
   * has an unknown outcome, so it could not be repeated.
   *
   * @internal
   */
  releaseStale(): void {
    const nowMs = this.#clock.monotonicMs();
    this.staleAtMs = Infinity;
    for (const { channel } of this.#entries.values()) {
      if (!channel?.isOpen) continue;
      const { staleAtMs = Infinity } = channel;
      if (nowMs >= staleAtMs) channel.closeWhenIdle();
      else this.staleAtMs = Math.min(this.staleAtMs, staleAtMs);
    }
  }

  /** Why the address is unreachable; `undefined` while connected, or before the first attempt has failed. */
  lastError(address: string): DecoraftError | undefined {
    return this.#entries.get(address)?.lastError;
  }

  /**
   * @param listener Called without an argument when a channel was opened, and with the reason when one was
   *   lost. Not called for channels closed by {@link close}.
   */
  onChange(listener: (lost: DecoraftError | undefined) => void): StopListening {
    this.#events.on('changed', listener);
    return () => void this.#events.off('changed', listener);
  }

  /**
   * Calls the listener for each pulse of any server.
   *
   * @internal
   */
  onPulse(listener: (haveMembersChanged: boolean) => void): StopListening {
    this.#events.on('pulse', listener);
    return () => void this.#events.off('pulse', listener);
  }

  /** Closes all channels and cancels all attempts. Later calls fail with `Unavailable`. */
  close(): void {
    this.#closing.abort(new DecoraftError('Unavailable', 'the pool is closed'));
    for (const { channel, waiting } of this.#entries.values()) {
      waiting?.abort();
      channel?.close('the pool is closed');
    }
    this.#entries.clear();
    this.#options.opener?.close();
  }

  /** Probes the other servers. A report alone proves nothing: its sender may be the one that is cut off. */
  #verifyReport(reporter: string, responsive: readonly string[]): void {
    for (const [address, { openingMs }] of this.#entries) {
      if (address === reporter || responsive.includes(address.split('#')[0]!)) continue;
      const probe = this.probe(address);
      const waitMs = Math.min(Math.max(MIN_PROBE_MS, openingMs / 2), MAX_PROBE_MS);
      if (probe) void sleep(this.#clock, waitMs, this.#closing.signal).then(() => probe.conclude());
    }
  }

  #getEntry(address: string): PoolEntry {
    let entry = this.#entries.get(address);
    if (!entry) {
      entry = {
        channel: undefined,
        attempt: undefined,
        openingMs: 0,
        failureCount: 0,
        notBeforeMs: -Infinity,
        waiting: undefined,
        lastError: undefined,
      };
      this.#entries.set(address, entry);
    }
    return entry;
  }

  #attempt(address: string, entry: PoolEntry): Promise<Channel> {
    const attempt = this.#open(address, entry).finally(() => void (entry.attempt = undefined));
    // All callers may have stopped waiting.
    attempt.catch(() => undefined);
    return attempt;
  }

  async #open(address: string, entry: PoolEntry): Promise<Channel> {
    const { signal } = this.#closing;
    await this.#backOff(entry);
    if (signal.aborted) throw signal.reason;
    try {
      const startedMs = this.#clock.monotonicMs();
      const onSilenceReport = (responsive: readonly string[]) => this.#verifyReport(address, responsive);
      const onPulse = (haveMembersChanged: boolean) => void this.#events.emit('pulse', haveMembersChanged);
      const { opener = { open: openChannel } } = this.#options;
      const channel = await opener.open(address, { ...this.#options, onPulse, onSilenceReport, signal });
      const openedMs = this.#clock.monotonicMs();
      entry.channel = channel;
      this.staleAtMs = Math.min(this.staleAtMs, channel.staleAtMs ?? Infinity);
      entry.openingMs = openedMs - startedMs;
      entry.lastError = undefined;
      void channel.closed.then((reason) => this.#onLost(entry, channel, openedMs, reason));
      this.#events.emit('changed', undefined);
      return channel;
    } catch (error) {
      this.#recordFailure(entry, DecoraftError.from(error));
      throw error;
    }
  }

  #onLost(entry: PoolEntry, channel: Channel, openedMs: number, reason: DecoraftError): void {
    if (entry.channel === channel) entry.channel = undefined;
    if (this.#clock.monotonicMs() - openedMs >= this.#backoff.maxMs) entry.failureCount = 0;
    this.#recordFailure(entry, reason);
    if (!this.#closing.signal.aborted) this.#events.emit('changed', reason);
  }

  #recordFailure(entry: PoolEntry, error: DecoraftError): void {
    entry.lastError = error;
    const delayMs = backoff(entry.failureCount, this.#backoff, this.#options.random ?? systemRandom);
    entry.failureCount += 1;
    entry.notBeforeMs = this.#clock.monotonicMs() + delayMs;
  }

  /** Resolves at the time of the next attempt, when that wait is skipped, or when the pool closes. */
  async #backOff(entry: PoolEntry): Promise<void> {
    const delayMs = entry.notBeforeMs - this.#clock.monotonicMs();
    if (delayMs <= 0) return;
    entry.waiting = new AbortController();
    await sleep(this.#clock, delayMs, entry.waiting.signal);
    entry.waiting = undefined;
  }
}
