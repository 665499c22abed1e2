import { once } from 'node:events';
import { connect } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { VirtualClock } from '../../../src/toolkit/base/index.js';
import { RpcServer } from '../../../src/toolkit/rpc/server/index.js';
import { WorkScheduler } from '../../../src/toolkit/rpc/work-scheduler.js';

it('busy sources get equal time, whatever the size and the number of their calls', () => {
  const { keepBusy, runFor, usedMs } = start();
  keepBusy('queries', 'small', 0.1);
  for (let left = 64; left > 0; left--) keepBusy('queries', 'large', 200);
  runFor(20_000);
  expect(usedMs.get('small')! / 20_000).toBeCloseTo(0.5, 1);
});

it('a source is not starved by lighter ones after one long call', () => {
  const { keepBusy, runFor, scheduler, usedMs } = start();
  scheduler.charge('queries', 'unlucky', 1_000);
  for (let source = 0; source < 100; source++) keepBusy('queries', `${source}`, 1);
  keepBusy('queries', 'unlucky', 1);
  runFor(1_000);
  expect(usedMs.has('unlucky')).toBe(true);
});

it('a kind with long calls leaves several slices to another', () => {
  const { keepBusy, runFor, usedMs } = start();
  keepBusy('live queries', 'eve', 40);
  keepBusy('commands', 'ada', 1);
  runFor(4_000);
  expect(usedMs.get('ada')! / 4_000).toBeCloseTo(0.5, 1);
});

it('the reply to light work leaves before the next long call', () => {
  const { callbacks, keepBusy, runFor, scheduler, usedMs } = start();
  let usedAtReplyMs: number | undefined;
  keepBusy('queries', 'eve', 200);
  runFor(200);
  scheduler.enqueue('queries', 'ada', () => callbacks.push(() => (usedAtReplyMs = usedMs.get('eve'))));
  runFor(400);
  expect(usedAtReplyMs).toBe(200);
});

it('a paused source keeps its order, and its other kinds continue', () => {
  const { runFor, scheduler } = start();
  const done: string[] = [];
  scheduler.pause('events', 'eve', 500);
  void scheduler.run('events', 'eve', () => done.push('first'));
  runFor(499);
  void scheduler.run('events', 'eve', () => done.push('second'));
  void scheduler.run('events', 'ada', () => done.push('ada'));
  void scheduler.run('commands', 'eve', () => done.push('command'));
  runFor(2);
  expect(done).toEqual(['ada', 'command', 'first', 'second']);
});

it.each([1, 200])('a thousand visitors with calls of %i ms leave half of the time to one user', (callMs) => {
  const { keepBusy, runFor, usedMs } = start();
  for (let host = 0; host < 1_000; host++)
    for (const kind of ['queries', 'live queries']) keepBusy(kind, `decoraft:visitor:${host}`, callMs);
  keepBusy('queries', 'ada', 1);
  runFor(20_000);
  expect(usedMs.get('ada')! / 20_000).toBeGreaterThan(0.49);
});

it('visitors use half of the time of an idle node, and a light one passes the others', () => {
  const { keepBusy, runFor, scheduler } = start();
  for (let host = 0; host < 100; host++) keepBusy('queries', `decoraft:visitor:${host}`, 5);
  runFor(10_000);
  expect(scheduler.totalMs / 10_000).toBeCloseTo(0.5, 1);
  let hasRun = false;
  scheduler.enqueue('queries', 'decoraft:visitor:honest', () => (hasRun = true));
  runFor(30);
  expect(hasRun).toBe(true);
});

it('a request of a visitor waits for a crowd once, and not before each of its pieces', () => {
  const { callbacks, clock, runFor, scheduler } = start();
  const durationsMs: number[] = [];
  const continueRequest = (source: string, piecesLeft: number, startMs?: number): void =>
    scheduler.enqueue('queries', source, () => {
      const firstMs = startMs ?? clock.now();
      clock.advance(1);
      if (piecesLeft > 1) callbacks.push(() => continueRequest(source, piecesLeft - 1, firstMs));
      else durationsMs.push(clock.now() - firstMs);
    });
  for (let host = 0; host < 1_000; host++) continueRequest(`decoraft:visitor:${host}`, 3);
  runFor(7_000);
  expect(durationsMs).toHaveLength(1_000);
  expect(Math.max(...durationsMs)).toBeLessThan(100);
});

it('a flood of connections leaves turns for work', () => {
  const { callbacks, keepBusy, scheduler, usedMs } = start();
  keepBusy('queries', 'ada', 4);
  for (let turn = 0; turn < 100; turn++) {
    scheduler.recordConnection();
    callbacks.shift()!();
  }
  expect(usedMs.get('ada')).toBeGreaterThanOrEqual(80);
});

it('a busy server accepts a waiting connection for each millisecond of its work', async () => {
  const clock = new VirtualClock();
  const server = new RpcServer({ address: '127.0.0.1:0', clock });
  await server.listen();
  let isBusy = true;
  onTestFinished(() => {
    isBusy = false;
    return server.close();
  });
  const [host = '', port] = server.address.split(':');
  const sockets = Array.from({ length: 100 }, () => connect({ host, port: Number(port) }).resume());
  for (const socket of sockets) socket.write('GET / HTTP/1.0\r\n\r\n');
  const work = (): void => {
    clock.advance(4);
    if (isBusy) server.scheduler.enqueue('queries', 'ada', work);
  };
  server.scheduler.enqueue('queries', 'ada', work);
  await Promise.all(sockets.map((socket) => once(socket, 'close')));
  expect(server.scheduler.totalMs).toBeLessThan(150);
});

function start() {
  const clock = new VirtualClock();
  const callbacks: (() => void)[] = [];
  const scheduler = new WorkScheduler(clock, (callback) => callbacks.push(callback));
  const usedMs = new Map<string, number>();
  const keepBusy = (kind: string, source: string, durationMs: number): void =>
    scheduler.enqueue(kind, source, () => {
      clock.advance(durationMs);
      usedMs.set(source, (usedMs.get(source) ?? 0) + durationMs);
      keepBusy(kind, source, durationMs);
    });
  const runFor = (durationMs: number): void => {
    for (const endMs = clock.now() + durationMs; clock.now() < endMs;) {
      if (callbacks.length > 0) callbacks.shift()!();
      else clock.advance(1);
    }
  };
  return { callbacks, clock, keepBusy, runFor, scheduler, usedMs };
}
