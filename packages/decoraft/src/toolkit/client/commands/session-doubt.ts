import { type Clock, DecoraftError, type Timer } from '../../base/index.js';
import type { SessionId } from '../../protocol/index.js';

/** The rest of the session's timeout allows for clock drift, and for a holder to stop its work. */
const CERTAIN_SHARE = 0.9;

/**
 * Tracks until when a session is certainly alive: a lease, seen from its holder.
 *
 * The cluster expires a session no earlier than its timeout after the last heartbeat *arrived*, and a new
 * leader starts that timeout again. So the session lasts for at least its timeout after a heartbeat was
 * *sent*, if a majority has confirmed that the receiver was still the leader.
 */
export class SessionDoubt {
  readonly session: SessionId;
  readonly #clock: Clock;
  /** Aborts at `#untilMs`; `undefined` while the session is in doubt. */
  #certainty: AbortController | undefined;
  #untilMs = -Infinity;
  #timer: Timer | undefined;
  #nextConfirmation: PromiseWithResolvers<AbortSignal> | undefined;

  constructor(session: SessionId, clock: Clock) {
    this.session = session;
    this.#clock = clock;
  }

  /** Aborts when the session falls into doubt or ends; `undefined` if it is in doubt now. */
  get signal(): AbortSignal | undefined {
    this.checkTime();
    return this.#certainty?.signal;
  }

  /** Resolves with {@link signal} after the next confirmation. Rejects when the session ends. */
  whenConfirmed(): Promise<AbortSignal> {
    return (this.#nextConfirmation ??= Promise.withResolvers()).promise;
  }

  /** Records the confirmation of a heartbeat that was sent at the monotonic time `sentMs`. */
  confirm(sentMs: number, timeoutMs: number): void {
    this.checkTime();
    this.#untilMs = Math.max(this.#untilMs, sentMs + CERTAIN_SHARE * timeoutMs);
    const leftMs = this.#untilMs - this.#clock.monotonicMs();
    if (leftMs <= 0) return;
    this.#certainty ??= new AbortController();
    this.#timer?.cancel();
    this.#timer = this.#clock.after(leftMs, () => this.#doubt());
    this.#nextConfirmation?.resolve(this.#certainty.signal);
    this.#nextConfirmation = undefined;
  }

  /** Must be the last call. A doubt that was due earlier is the reason of the signal, as if its timer had been on time. */
  end(reason: DecoraftError): void {
    this.checkTime();
    this.#nextConfirmation?.reject(reason);
    this.#abort(reason);
  }

  /** After a pause of the process, messages may be handled before the timer. */
  checkTime(): void {
    if (this.#certainty && this.#clock.monotonicMs() >= this.#untilMs) this.#doubt();
  }

  #doubt(): void {
    const message =
      `session ${this.session} is in doubt: no leader has confirmed it for most of its timeout, so its locks ` +
      'may pass to other clients; check the network and the nodes, or raise sessionTimeoutMs';
    this.#abort(new DecoraftError('Unavailable', message));
  }

  #abort(reason: DecoraftError): void {
    const certainty = this.#certainty;
    this.#certainty = undefined;
    this.#timer?.cancel();
    certainty?.abort(reason);
  }
}
