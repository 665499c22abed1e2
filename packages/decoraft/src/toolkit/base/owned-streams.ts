/**
 * The streams that users pass to a call, or return from a method. Unlike a generator, a stream of Node.js works before
 * it is read: it holds a descriptor, and its unhandled `error` event ends the process. A call may read it late, or never.
 */
import { hasCode } from './errors.js';
import { onAbort } from './events.js';

interface NodeStream {
  on(event: 'error', listener: () => void): this;
  off(event: 'error', listener: () => void): this;
  destroy(): unknown;
}

/** The streams that a call has released, so that a second call can refuse them. */
const released = new WeakSet<object>();

export const wasReleased = (stream: object): boolean => released.has(stream);

/** Keeps the `error` event of a stream from ending the process. A later loop over the stream still throws that error. */
function holdBackErrors(value: unknown): void {
  if (isNodeStream(value)) value.off('error', ignore).on('error', ignore);
}

/** The streams of one call. */
export class OwnedStreams {
  readonly #streams = new Set<NodeStream | ReadableStream>();
  #hasEnded = false;

  /** Ignores a value that is not such a stream. */
  add(value: unknown): void {
    if (!isStream(value) || this.#streams.has(value)) return;
    holdBackErrors(value);
    this.#streams.add(value);
    if (this.#hasEnded) close(value);
  }

  /** Must be called when the call has ended, for any reason. Also closes the streams that are added later. */
  readonly release = (): void => {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    for (const stream of this.#streams) close(stream);
  };
}

/** Owns the stream of a call that may never begin, and closes it if a signal aborts. The result ends that ownership. */
export function ownUntilLoop(value: unknown, signals: readonly (AbortSignal | undefined)[]): () => void {
  if (!isStream(value)) return ignore;
  holdBackErrors(value);
  const stops = signals.map((signal) => onAbort(signal, () => close(value)));
  return () => stops.forEach((stop) => stop());
}

/** Whether an error only shows that a stream was closed or cancelled, so that no log needs it. */
export function isCausedByClosing(thrown: unknown): boolean {
  const { code, name } = Object(thrown) as { readonly code?: unknown; readonly name?: unknown };
  return hasCode(thrown, 'Cancelled') || name === 'AbortError' || code === 'ERR_STREAM_PREMATURE_CLOSE';
}

function isStream(value: unknown): value is NodeStream | ReadableStream {
  return isNodeStream(value) || value instanceof ReadableStream;
}

function isNodeStream(value: unknown): value is NodeStream {
  const { destroy, on } = Object(value) as Partial<Record<keyof NodeStream, unknown>>;
  return typeof on === 'function' && typeof destroy === 'function';
}

function close(stream: NodeStream | ReadableStream): void {
  released.add(stream);
  // A loop locks a web stream, and cancels it itself.
  if (stream instanceof ReadableStream) return void (stream.locked || stream.cancel().catch(ignore));
  // The request of an HTTP server would destroy its socket, which the response still needs. `for await` does the same.
  if ('httpVersion' in stream && Reflect.get(stream, 'method')) Reflect.set(stream, 'socket', null);
  stream.destroy();
}

function ignore(): void {}
