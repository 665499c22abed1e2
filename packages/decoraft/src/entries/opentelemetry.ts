/**
 * Traces with OpenTelemetry, in Node.js and browsers
 *
 * Two interceptors that create spans and carry their context in the metadata of calls. Only this module needs
 * the optional peer dependency `@opentelemetry/api`.
 *
 * @module
 */
import {
  type Attributes,
  type Context,
  context,
  propagation,
  ROOT_CONTEXT,
  type Span,
  SpanKind,
  SpanStatusCode,
  trace,
} from '@opentelemetry/api';
import { DecoraftError, onAbort } from '../toolkit/base/index.js';
import type { Interceptor } from '../toolkit/client/index.js';
import type { ServerInterceptor } from '../toolkit/rpc/server/index.js';

/**
 * For the `interceptors` of `connect`: one span per call, including its retries. The span of a service's call has the
 * `server.address` and `server.port` of its last attempt. The span of a stream lasts until its end, and that of a
 * subscription until it is registered. Arguments, results and error messages are never recorded.
 */
export const traceCalls: Interceptor = (next) => async (request) => {
  const { kind, method, options, target } = request;
  const call = new TracedCall(`${target}/${method}`, SpanKind.CLIENT, context.active());
  // Metadata makes calls of machines more expensive, and a machine makes no calls that would need the context.
  if (!call.span.isRecording() && kind !== 'service' && kind !== 'stream')
    return call.runToEnd(() => next(request));
  const metadata = { ...options.metadata };
  propagation.inject(call.active, metadata, {
    set: (_, key, value) => void (metadata[key.toLowerCase()] = value),
  });
  const onSend = (address: string): void => {
    call.span.setAttributes(describeServer(address));
    request.onSend?.(address);
  };
  const send = () => next({ ...request, options: { ...options, metadata }, onSend });
  if (kind !== 'stream') return call.runToEnd(send);
  return call.follow((await call.run(send)) as AsyncIterable<unknown>, options.signal);
};

/** @param address `host:port` or a URL, with or without a pin. */
function describeServer(address: string): Attributes {
  const url = URL.parse(address.includes('://') ? address : `tcp://${address}`);
  if (!url) return {};
  const port = Number(url.port) || (url.protocol === 'wss:' ? 443 : 80);
  return { 'server.address': url.hostname.replaceAll(/[[\]]/g, ''), 'server.port': port };
}

/**
 * For the `interceptors` of `startNode`: continues the trace of a caller, and makes it the active context of
 * service methods. Requests without a trace, such as heartbeats, create no spans.
 */
export const traceRequests: ServerInterceptor = (next) => async (request) => {
  const parent = propagation.extract(ROOT_CONTEXT, request.context.metadata);
  if (!trace.getSpanContext(parent)) return next(request);
  const call = new TracedCall(`${request.service}/${request.method}`, SpanKind.SERVER, parent);
  const response = await call.run(() => next(request));
  if (response.kind === 'stream')
    return { ...response, items: call.follow(response.items, request.context.signal) };
  call.end();
  return response;
};

class TracedCall {
  readonly span: Span;
  /** The context in which the span is the active one. */
  readonly active: Context;
  #hasEnded = false;
  #removeListener: (() => void) | undefined;

  constructor(name: string, kind: SpanKind, parent: Context) {
    const attributes = { 'rpc.system.name': 'decoraft', 'rpc.method': name };
    this.span = trace.getTracer('decoraft').startSpan(name, { kind, attributes }, parent);
    this.active = trace.setSpan(parent, this.span);
  }

  /** Runs a part of the call. An error ends the span. */
  async run<Result>(work: () => Promise<Result>): Promise<Result> {
    try {
      return await context.with(this.active, work);
    } catch (thrown) {
      if (!this.#hasEnded) {
        this.span
          .setAttribute('error.type', DecoraftError.from(thrown).code)
          .setStatus({ code: SpanStatusCode.ERROR });
      }
      this.end();
      throw thrown;
    }
  }

  runToEnd<Result>(work: () => Promise<Result>): Promise<Result> {
    return this.run(work).finally(() => this.end());
  }

  /** Ends the span with the stream. The signal covers a stream that is cancelled while no loop reads it. */
  follow<Item>(items: AsyncIterable<Item>, signal: AbortSignal | undefined): AsyncIterable<Item> {
    const source = items[Symbol.asyncIterator]();
    this.#removeListener = onAbort(signal, () => this.end());
    const iterator: AsyncIterator<Item> = {
      next: async () => {
        const result = await this.run(() => source.next());
        if (result.done) this.end();
        return result;
      },
      return: () => this.runToEnd(async () => (await source.return?.()) ?? { done: true, value: undefined }),
    };
    return { [Symbol.asyncIterator]: () => iterator };
  }

  end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#removeListener?.();
    this.span.end();
  }
}
