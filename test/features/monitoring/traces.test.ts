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
import { createAppClient } from '../../node/plain-servers/generated/client.js';
import { Rooms } from '../../node/plain-servers/generated/operations.js';
import { freePeers } from '../../support/node-process.js';

function startTracing(): InMemorySpanExporter {
  const exporter = new InMemorySpanExporter();
  trace.setGlobalTracerProvider(
    new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }),
  );
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  propagation.setGlobalPropagator(new W3CTraceContextPropagator());
  onTestFinished(() => {
    for (const api of [trace, context, propagation]) api.disable();
  });
  return exporter;
}

it('traces continue from concurrent callers to the node, and into service methods', async () => {
  const exporter = startTracing();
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

it('the span of a client names the server, and that of a stream lasts until its end', async () => {
  const exporter = startTracing();
  await using server = await startNode({
    machines: false,
    listen: '127.0.0.1:0',
    logger: noopLogger,
    services: { rooms: new Rooms() },
    interceptors: [traceRequests],
  });
  await using cluster = await connect([server.address], { interceptors: [traceCalls] });
  const { rooms } = createAppClient(cluster);
  const listEnded = (name: string) => exporter.getFinishedSpans().filter((span) => span.name === name);

  await rooms.move('a', 1);
  const attributes = { 'server.address': '127.0.0.1', 'server.port': Number(server.address.split(':')[1]) };
  expect(listEnded('rooms/move').find(({ kind }) => kind === SpanKind.CLIENT)).toMatchObject({ attributes });

  for await (const count of rooms.count(1_000_000)) {
    if (count < 3) continue;
    expect(listEnded('rooms/count')).toEqual([]);
    break;
  }
  await expect.poll(() => listEnded('rooms/count').length).toBe(2);
  expect(listEnded('rooms/count').find(({ kind }) => kind === SpanKind.CLIENT)).toMatchObject({ attributes });
});
