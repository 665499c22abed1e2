import { describe, expect, onTestFinished, test } from 'vitest';
import { VirtualClock } from '../../../src/toolkit/base/index.js';
import {
  type Dialer,
  memoryNetwork,
  type MemoryNetwork,
  methodId,
  openChannel,
  serviceId,
} from '../../../src/toolkit/rpc/index.js';
import { KeepAlive } from '../../../src/toolkit/rpc/connection.js';
import { PulseWatch } from '../../../src/toolkit/rpc/pulses.js';
import { RpcServer } from '../../../src/toolkit/rpc/server/index.js';
import { bytes, rejection, turn, unary } from './support/rig.js';

describe('a keep-alive', () => {
  test('pings after an interval of silence, and times out without a reply', () => {
    const clock = new VirtualClock();
    const notifications: string[] = [];
    const keepAlive = new KeepAlive({
      clock,
      intervalMs: 10,
      timeoutMs: 30,
      ping: () => notifications.push(`ping ${clock.now()}`),
      onDead: (silentMs) => notifications.push(`dead ${clock.now()} after ${silentMs}`),
    });
    clock.advance(15);
    keepAlive.recordActivity();
    clock.advance(85);
    expect(notifications).toEqual(['ping 30', 'ping 40', 'dead 50 after 30']);
  });

  test('sends nothing while messages arrive, or after it was stopped', () => {
    const clock = new VirtualClock();
    const notifications: string[] = [];
    const keepAlive = new KeepAlive({
      clock,
      intervalMs: 10,
      timeoutMs: 30,
      ping: () => notifications.push('ping'),
      onDead: () => notifications.push('dead'),
    });
    for (let step = 0; step < 20; step++) {
      clock.advance(9);
      keepAlive.recordActivity();
    }
    keepAlive.stop();
    clock.advance(1_000);
    expect(notifications).toEqual([]);
  });
});

describe('pulses', () => {
  test('of many connections leave together', () => {
    const clock = new VirtualClock();
    const timesMs = new Set<number>();
    const options = { clock, intervalMs: 4_000, timeoutMs: 15_000, ping() {}, onDead() {} };
    for (let count = 0; count < 100; count++) {
      void new KeepAlive({ ...options, pulse: () => timesMs.add(clock.now()) });
      clock.advance(10);
    }
    clock.advance(8_000);
    expect([...timesMs]).toEqual([4_000, 4_500, 8_000, 8_500]);
  });

  test('are not missed if they have arrived during a pause of the client', () => {
    const clock = new VirtualClock();
    const missedMs: number[] = [];
    let receivedMs = 0;
    void new PulseWatch({
      clock,
      getReceivedMs: () => receivedMs,
      onMissed: () => missedMs.push(clock.now()),
    });
    // The first timer runs before the client handles the message.
    clock.advance(4_500);
    receivedMs = clock.monotonicMs();
    clock.advance(10_000);
    expect(missedMs).toEqual([9_500, 14_500]);
  });
});

describe('a half-open connection', () => {
  const limits = { keepAliveIntervalMs: 100, keepAliveTimeoutMs: 300 };

  /** A memory network of which one direction can be cut without closing the connection. */
  function lossy(network: MemoryNetwork) {
    const lost = { up: false, down: false };
    const dialer: Dialer = {
      async dial(address, events, options) {
        const connection = await network.dial(
          address,
          {
            message: (message) => void (lost.down || events.message(message)),
            drained: () => events.drained(),
            closed: (code, reason) => void (lost.down || events.closed(code, reason)),
          },
          options,
        );
        return {
          bufferedBytes: 0,
          send: (message) => void (lost.up || connection.send(message)),
          close: (code, reason) => void (lost.up || connection.close(code, reason)),
        };
      },
    };
    return { lost, dialer };
  }

  async function start() {
    const network = memoryNetwork();
    const clock = new VirtualClock();
    const { lost, dialer } = lossy(network);
    const server = new RpcServer({ address: 'a:1', listener: network, clock, limits });
    const signals: AbortSignal[] = [];
    const never = new Promise<Uint8Array>(() => undefined);
    server.register('test', { methods: [unary('hangs', (_, { signal }) => (signals.push(signal), never))] });
    await server.listen();
    onTestFinished(async () => {
      const closing = server.close({ drainMs: 1 });
      await turn();
      clock.advance(1);
      await closing;
    });
    const channel = await openChannel('a:1', { transport: dialer, clock, limits });
    const pass = async (durationMs: number) => {
      for (let passedMs = 0; passedMs < durationMs; passedMs += 50) {
        clock.advance(50);
        await turn();
      }
    };
    return { channel, lost, signals, pass };
  }

  test('stays open while pings are answered', async () => {
    const { channel, pass } = await start();
    await pass(5_000);
    expect(channel.isOpen).toBe(true);
    channel.close();
  });

  test('is closed by the client, whose calls fail with Unavailable', async () => {
    const { channel, lost, pass } = await start();
    const call = rejection(channel.call(serviceId('test'), methodId('hangs'), bytes()));
    await turn();
    lost.down = true;
    await pass(500);
    expect(await call).toMatchObject({ code: 'Unavailable', mayHaveHappened: true });
    expect((await channel.closed).message).toMatch(/silent for \d+(\.\d)? s$/);
  });

  test('is closed by the server, whose handlers are cancelled', async () => {
    const { channel, lost, pass, signals } = await start();
    void rejection(channel.call(serviceId('test'), methodId('hangs'), bytes()));
    await turn();
    await turn();
    lost.up = true;
    lost.down = true;
    await pass(500);
    expect(signals[0]?.aborted).toBe(true);
  });
});
