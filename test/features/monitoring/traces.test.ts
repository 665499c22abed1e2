import { noopLogger } from 'decoraft/internal/base';
import { context, propagation, SpanKind, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import { W3CTraceContextPropagator } from '@opentelemetry/core';
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace';
import { connect } from 'decoraft/client';
import { traceCalls, traceRequests } from 'decoraft/opentelemetry';
import { createFunctionService, startNode } from 'decoraft/server';
import { expect, it, onTestFinished } from 'vitest';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { Counter } from '../../../examples/counter/src/generated/operations.js';
import { freePeers } from '../../support/node-process.js';

it('traces continue from concurrent callers to the node, and into service methods', async () => {
  const exporter = new InMemorySpanExporter();
  trace.setGlobalTracerProvider(
    new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }),
  );
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  propagation.setGlobalPropagator(new W3CTraceContextPropagator());
  onTestFinished(() => {
    for (const api of [trace, context, propagation]) api.disable();
  });
  const node = await startNode({
    id: 'a',
    peers: await freePeers(['a']),
    dataDir: ':memory:',
    logger: noopLogger,
    machines: { counter: new Counter() },
    services: { probe: createFunctionService({ span: () => trace.getActiveSpan()?.spanContext().spanId }) },
    interceptors: [traceRequests],
  });
  onTestFinished(() => node.close());
  const cluster = await connect([node.address], { interceptors: [traceCalls] });
  onTestFinished(() => cluster.close());
  const counter = new CounterClient(cluster, 'counter', { timeoutMs: 60_000 });
  expect(await Promise.all([counter.add(1), counter.add(1)])).toEqual([1, 2]);
  await counter.current();
  const activeInHandler = await cluster.service('probe').call('span');

  const spans = [...exporter.getFinishedSpans()];
  const calls = spans.filter(({ kind }) => kind === SpanKind.CLIENT);
  const served = spans.filter(({ kind }) => kind === SpanKind.SERVER);
  expect(calls.map(({ name }) => name)).toEqual([
    'counter/add',
    'counter/add',
    'counter/current',
    'probe/span',
  ]);
  expect(new Set(served.map((span) => span.parentSpanContext?.spanId))).toEqual(
    new Set(calls.map((span) => span.spanContext().spanId)),
  );
  expect(activeInHandler).toBe(served.find(({ name }) => name === 'probe/span')?.spanContext().spanId);

  await expect(cluster.service('probe').call('absent')).rejects.toThrow('Unimplemented');
  const failed = exporter.getFinishedSpans().find(({ name }) => name === 'probe/absent');
  expect(failed?.attributes).toMatchObject({ 'error.type': 'Unimplemented' });
});
