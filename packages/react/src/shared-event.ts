import { DecoraftError, type Unsubscribe } from 'decoraft/client';
import { onReset } from './cluster-events.js';

const MIN_RETRY_MS = 500;
const MAX_RETRY_MS = 10_000;

/** A mounted component that listens to an event. */
interface Member {
  readonly onEvent: (value: unknown) => unknown;
  readonly onError: (error: DecoraftError | undefined) => void;
}

type EventMethod = (...args: never[]) => Promise<Unsubscribe>;

const shared = new WeakMap<EventMethod, Map<string, SharedEvent>>();

/**
 * Adds a member to the subscription with these parameters. Each subscription costs log entries and counts
 * against a quota, so components share it.
 *
 * @param key Equal for equal parameters.
 * @returns A function that removes the member.
 */
export function joinEvent(
  event: EventMethod,
  parameters: readonly unknown[],
  key: string,
  member: Member,
): () => void {
  const byKey = shared.get(event) ?? new Map<string, SharedEvent>();
  const forget = (): void => void (byKey.get(key) === own && byKey.delete(key));
  const own: SharedEvent =
    byKey.get(key) ??
    new SharedEvent(event, (listener) => event(...([...parameters, listener] as never[])), forget);
  shared.set(event, byKey.set(key, own));
  return own.add(member);
}

type Subscribe = (listener: (value: unknown) => unknown) => Promise<Unsubscribe>;

class SharedEvent {
  readonly #subscribe: Subscribe;
  /** Makes later components start a subscription of their own. */
  readonly #forget: () => void;
  readonly #members = new Set<Member>();
  #error: DecoraftError | undefined;
  #unsubscribe: Unsubscribe | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #retryMs = MIN_RETRY_MS;
  #isStopped = false;
  /** Whether the last attempt has failed, and no other is running. */
  #hasFailed = false;
  /** Whether the connection was reset since the last attempt began. */
  #wasReset = false;
  readonly #removeResetListener: () => void;

  constructor(event: EventMethod, subscribe: Subscribe, forget: () => void) {
    this.#subscribe = subscribe;
    this.#forget = forget;
    // The next user may have the permission that the former one lacked.
    this.#removeResetListener = onReset(event, () => {
      this.#wasReset = true;
      if (this.#hasFailed) this.#start();
    });
    this.#start();
  }

  add(member: Member): () => void {
    this.#members.add(member);
    member.onError(this.#error);
    return () => {
      this.#members.delete(member);
      // Another component may take over in the same commit, as in `StrictMode`.
      if (this.#members.size === 0) queueMicrotask(() => this.#members.size === 0 && this.#stop());
    };
  }

  #start(): void {
    clearTimeout(this.#timer);
    this.#hasFailed = false;
    this.#wasReset = false;
    this.#follow().catch((thrown: unknown) => {
      if (this.#wasReset && !this.#isStopped) return this.#start();
      const error = DecoraftError.from(thrown);
      this.#hasFailed = true;
      this.#setError(error);
      if (this.#isStopped || !isTemporary(error)) return this.#forget();
      this.#timer = setTimeout(() => this.#start(), this.#retryMs);
      this.#retryMs = Math.min(2 * this.#retryMs, MAX_RETRY_MS);
    });
  }

  async #follow(): Promise<void> {
    // The client logs a rejection. A member that throws does not affect the others.
    const deliver = (value: unknown): unknown =>
      Promise.all(Array.from(this.#members, async ({ onEvent }) => onEvent(value)));
    this.#unsubscribe = await this.#subscribe(deliver);
    if (this.#isStopped) return this.#stop();
    this.#retryMs = MIN_RETRY_MS;
    this.#setError(undefined);
    for await (const status of this.#unsubscribe.statusChanges()) {
      if (status.kind !== 'ended' || !status.reason || this.#isStopped) continue;
      if (isExpiry(status.reason)) return this.#start();
      throw status.reason;
    }
  }

  #setError(error: DecoraftError | undefined): void {
    if (error === this.#error) return;
    this.#error = error;
    for (const { onError } of this.#members) onError(error);
  }

  #stop(): void {
    this.#isStopped = true;
    this.#removeResetListener();
    this.#forget();
    clearTimeout(this.#timer);
    this.#unsubscribe?.().catch(() => undefined);
  }
}

function isTemporary(error: DecoraftError): boolean {
  // After a refused token, the client tries the next one by itself.
  if (isExpiry(error) || Object(error.data).isTokenRefused) return true;
  return ['try later', 'may have happened'].includes(error.nextStep);
}

/** Whether the session has ended, by its timeout or by a reset of the connection. */
function isExpiry({ code, data }: DecoraftError): boolean {
  return code === 'SessionExpired' || Object(data).reset !== undefined;
}
