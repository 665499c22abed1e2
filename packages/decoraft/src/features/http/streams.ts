/** Server-sent events (WHATWG HTML, §9.2). */
import {
  type Clock,
  createRefusal,
  DecoraftError,
  onAbort,
  type Timer,
  withoutRetryAdvice,
} from '../../toolkit/base/index.js';
import type { LiveHandle, LiveQuery, LiveSnapshot, Subscription } from '../../toolkit/client/index.js';
import { toApiJson } from '../../toolkit/protocol/index.js';
import type { ApiResponse, Pass } from '../../toolkit/rpc/server/index.js';
import type { Caller } from './callers.js';
import { formatProblem } from './problems.js';

/** Keeps proxies from closing a quiet stream, and finds clients that have gone. */
const HEARTBEAT_MS = 15_000;
/** A live query is briefly stale while a split hands its entity over. */
const MAX_STALE_MS = 2_000;

const HEADERS = {
  'content-type': 'text/event-stream',
  // The last two keep compression and nginx from holding events back.
  'cache-control': 'no-store, no-transform',
  'x-accel-buffering': 'no',
};

/** Without a value, it only moves the position from which the client resumes. */
export interface Message {
  readonly id?: string;
  readonly value?: unknown;
}

export interface StreamOptions {
  readonly caller: Caller;
  readonly pass: Pass;
  readonly clock: Clock;
  /** See `ApiRequest.ended`. */
  readonly ended: AbortSignal;
  /** An error within this time is the status of the response. A later one is an event. */
  readonly openMs: number;
  /**
   * Names the method, for the stream of a service. No error then tells the client to repeat a call that has started.
   * An event `end` follows the last message, so that a client can tell it from a lost connection.
   */
  readonly serviceMethod?: string;
  /** Whether the client inside the node keeps the last value, as it does for a live query. */
  readonly keepsValue?: boolean;
  /** Must end soon after the signal has aborted. */
  readonly open: (signal: AbortSignal) => AsyncGenerator<readonly Message[], void>;
}

/** Starts a stream. Rejects with an error before its first message. */
export async function openStream(options: StreamOptions): Promise<ApiResponse> {
  const { caller, clock, ended } = options;
  const stopping = new AbortController();
  // The first read of a stream may reject with this reason, which then becomes the response.
  const stop = (): void => stopping.abort(toStartedError(createEndedError(), options));
  if (ended.aborted || !caller.acceptsStreams) throw createEndedError();
  const source = options.open(stopping.signal);
  caller.streams.add(stop);
  onAbort(ended, () => {
    caller.streams.delete(stop);
    stop();
    source.return().catch(() => undefined);
  });
  const reader = new TimedReader(source, clock);
  const first = await reader.read(options.openMs);
  stopping.signal.throwIfAborted();
  return { status: 200, headers: HEADERS, body: format(first, reader, options, stopping.signal) };
}

type Read = IteratorResult<readonly Message[], void> | undefined;

async function* format(
  first: Read,
  reader: TimedReader,
  options: StreamOptions,
  stopped: AbortSignal,
): AsyncGenerator<string, void> {
  const { ended, keepsValue, pass, serviceMethod } = options;
  const holder = keepsValue ? pass.account?.holder : undefined;
  let valueBytes = 0;
  try {
    for (let read = first; !read?.done; read = await reader.read(HEARTBEAT_MS)) {
      const messages = read?.value ?? [];
      const text = (await pass.work(() => messages.map(formatMessage).join(''))) || ':\n\n';
      if (stopped.aborted) break;
      if (holder && messages.length > 0) {
        // That client has the value both encoded and decoded.
        holder.add(2 * text.length - valueBytes);
        valueBytes = 2 * text.length;
      }
      pass.hold(text.length);
      yield text;
      pass.release(text.length);
    }
    if (stopped.aborted) throw createEndedError();
    if (serviceMethod) yield 'event: end\ndata: null\n\n';
  } catch (thrown) {
    const error = stopped.aborted ? createEndedError() : DecoraftError.from(thrown);
    if (!ended.aborted) yield `event: problem\ndata: ${formatProblem(toStartedError(error, options))}\n\n`;
  } finally {
    holder?.release(valueBytes);
  }
}

function toStartedError(error: DecoraftError, { serviceMethod }: StreamOptions): DecoraftError {
  return serviceMethod ? withoutRetryAdvice(error, serviceMethod) : error;
}

function formatMessage(message: Message): string {
  const id = message.id === undefined ? '' : `id: ${message.id}\n`;
  return 'value' in message ? `${id}data: ${toApiJson(message.value, 'reveal')}\n\n` : `${id}\n`;
}

function createEndedError(): DecoraftError {
  return createRefusal('Unavailable', 'the node is stopping, or the token is no longer valid; connect again');
}

/** Reads with a time limit, without losing the item that arrives later. */
class TimedReader {
  readonly #source: AsyncGenerator<readonly Message[], void>;
  readonly #clock: Clock;
  #pending: Promise<Read> | undefined;
  #hasSettled = false;
  #wake: (() => void) | undefined;

  constructor(source: AsyncGenerator<readonly Message[], void>, clock: Clock) {
    this.#source = source;
    this.#clock = clock;
  }

  /** Resolves with `undefined` after the time limit. */
  async read(limitMs: number): Promise<Read> {
    const pending = (this.#pending ??= this.#start());
    if (!this.#hasSettled) {
      const timer = this.#clock.after(limitMs, () => this.#wake?.());
      await new Promise<void>((resolve) => (this.#wake = resolve));
      timer.cancel();
    }
    if (!this.#hasSettled) return undefined;
    this.#pending = undefined;
    return pending;
  }

  #start(): Promise<Read> {
    const settle = (): void => {
      this.#hasSettled = true;
      this.#wake?.();
    };
    const next = this.#source.next();
    this.#hasSettled = false;
    next.then(settle, settle);
    return next;
  }
}

/** Yields the newest value of a query. Fails if this node can no longer follow it: another node may. */
export async function* followQuery(
  query: LiveQuery<unknown>,
  clock: Clock,
  signal: AbortSignal,
): AsyncGenerator<Message[], void> {
  // The values are only encoded, so the viewers need no copies of them.
  const live = (query as LiveHandle).store;
  let wake: (() => void) | undefined;
  let sent: LiveSnapshot<unknown> | undefined;
  let staleTimer: Timer | undefined;
  let isLost = false;
  const markLost = (): void => {
    isLost = true;
    wake?.();
  };
  const unsubscribe = live.subscribe(() => wake?.());
  onAbort(signal, () => wake?.());
  try {
    while (!signal.aborted) {
      const snapshot = live.getSnapshot();
      if (snapshot.status === 'failed') throw snapshot.error;
      if (snapshot.status === 'stale' && sent) {
        staleTimer ??= clock.after(MAX_STALE_MS, markLost);
      } else {
        staleTimer?.cancel();
        staleTimer = undefined;
      }
      if (isLost)
        throw createRefusal(
          'Unavailable',
          'this node has lost contact with its cluster; retry on another node',
        );
      if (snapshot.status === 'live' && snapshot !== sent) yield [{ value: (sent = snapshot).value }];
      else await new Promise<void>((resolve) => (wake = resolve));
    }
  } finally {
    staleTimer?.cancel();
    unsubscribe();
  }
}

/** Yields no message first, so that the response confirms the subscription. */
export async function* followServiceEvents(
  events: Subscription<unknown>,
  signal: AbortSignal,
): AsyncGenerator<Message[], void> {
  await events.ready.catch((thrown: unknown) => {
    if (!signal.aborted) throw thrown;
  });
  yield [];
  yield* toMessages(events);
}

export async function* toMessages(values: AsyncIterable<unknown>): AsyncGenerator<Message[], void> {
  for await (const value of values) yield [{ value }];
}
