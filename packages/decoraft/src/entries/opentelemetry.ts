/**
 * Traces with OpenTelemetry, in Node.js and browsers
 *
 * Two interceptors that create spans and carry their context in the metadata of calls. Only this module needs
 * the optional peer dependency `@opentelemetry/api`.
 *
 * @module
 */
import {
  type Context,
  context,
  propagation,
  ROOT_CONTEXT,
  type Span,
  SpanKind,
  SpanStatusCode,
  trace,
} from '@opentelemetry/api';
import { DecoraftError } from '../toolkit/base/index.js';
import type { Interceptor } from '../toolkit/client/index.js';
import type { ServerInterceptor } from '../toolkit/rpc/server/index.js';

/**
 * For the `interceptors` of `connect`: one span per call, including its retries. The span of a stream or
 * subscription ends when that has been opened. Arguments, results and error messages are never recorded.
 */
export const traceCalls: Interceptor = (next) => (request) =>
  runInSpan(`${request.target}/${request.method}`, SpanKind.CLIENT, context.active(), (span, active) => {
    // Metadata makes calls of machines more expensive, and a machine makes no calls that would need the
    // context.
    if (!span.isRecording() && request.kind !== 'service' && request.kind !== 'stream') return next(request);
    const metadata = { ...request.options.metadata };
    propagation.inject(active, metadata, {
      set: (_, key, value) => void (metadata[key.toLowerCase()] = value),
    });
    return next({ ...request, options: { ...request.options, metadata } });
  });

/**
 * For the `interceptors` of `startNode`: continues the trace of a caller, and makes it the active context of
 * service methods. Requests without a trace, such as heartbeats, create no spans.
 */
export const traceRequests: ServerInterceptor = (next) => (request) => {
  const parent = propagation.extract(ROOT_CONTEXT, request.context.metadata);
  if (!trace.getSpanContext(parent)) return next(request);
  return runInSpan(`${request.service}/${request.method}`, SpanKind.SERVER, parent, () => next(request));
};

async function runInSpan<Result>(
  name: string,
  kind: SpanKind,
  parent: Context,
  work: (span: Span, active: Context) => Promise<Result>,
): Promise<Result> {
  const attributes = { 'rpc.system.name': 'decoraft', 'rpc.method': name };
  const span = trace.getTracer('decoraft').startSpan(name, { kind, attributes }, parent);
  const active = trace.setSpan(parent, span);
  try {
    return await context.with(active, () => work(span, active));
  } catch (thrown) {
    span
      .setAttribute('error.type', DecoraftError.from(thrown).code)
      .setStatus({ code: SpanStatusCode.ERROR });
    throw thrown;
  } finally {
    span.end();
  }
}
