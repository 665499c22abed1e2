import { describe, expect, it, onTestFinished } from 'vitest';
import { noopLogger, VirtualClock } from '../../../src/toolkit/base/index.js';
import {
  callFunction,
  createFunctionService,
  memoryNetwork,
  openChannel,
} from '../../../src/toolkit/rpc/index.js';
import { Accounts, type QuotasOption } from '../../../src/toolkit/rpc/security/quotas.js';
import { RpcServer, type RpcServerOptions } from '../../../src/toolkit/rpc/server/index.js';
import { WorkScheduler } from '../../../src/toolkit/rpc/work-scheduler.js';

const ADA = { id: 'ada', roles: [] };

const createAccounts = (option: QuotasOption | undefined, clock: VirtualClock, logger = noopLogger) =>
  new Accounts(option, clock, logger, new WorkScheduler(clock, setImmediate));

it('a backend has quotas only if a function returns some for it', () => {
  const worker = { id: 'worker', roles: ['decoraft:backend'] };
  const limits = [undefined, { calls: 1 }, () => undefined, () => ({ calls: 1 })].map(
    (option) => createAccounts(option, new VirtualClock()).get(worker)?.quotas.calls,
  );
  expect(limits).toEqual([undefined, undefined, undefined, 1]);
});

describe('the account of a user', () => {
  it('gets a burst for its commands, and then its quota', () => {
    const clock = new VirtualClock();
    const account = createAccounts({ workMs: 100 }, clock).get(ADA)!;
    const getShare = (durationMs: number): number => {
      let workMs = 0;
      for (const endMs = clock.monotonicMs() + durationMs; clock.monotonicMs() < endMs; workMs++) {
        const endWork = account.startWork();
        clock.advance(1);
        endWork();
        clock.advance(account.getDelayMs());
      }
      return workMs / durationMs;
    };
    expect(getShare(500)).toBe(1);
    getShare(1_000);
    expect(getShare(10_000)).toBeCloseTo(0.1, 2);
  });

  it('does not wait after one long command per minute, but after a second one', () => {
    const clock = new VirtualClock();
    const account = createAccounts(undefined, clock).get(ADA)!;
    const delaysMs = [0, 60_000, 1_000].map((pauseMs) => {
      clock.advance(pauseMs);
      const endWork = account.startWork();
      clock.advance(900);
      endWork();
      return account.getDelayMs();
    });
    expect(delaysMs).toEqual([0, 0, 3_100]);
  });

  it('cannot fill a process that hardly gets the processor', () => {
    const clock = Object.assign(new VirtualClock(), { cpuMs: () => 0 });
    const account = createAccounts(undefined, clock).get(ADA)!;
    for (let left = 30; left > 0; left--) {
      const endWork = account.startWork();
      clock.advance(100);
      endWork();
    }
    expect(account.getDelayMs()).toBeGreaterThan(1_000);
  });

  it('logs each long wait once', async () => {
    const clock = new VirtualClock();
    const lines: string[] = [];
    const logger = { log: (_level: string, message: string) => void lines.push(message) };
    const account = createAccounts({ workMs: 100 }, clock, logger).get(ADA)!;
    for (const workMs of [1_000, 300]) {
      account.spend(workMs);
      for (let ready = account.whenReady(); ready; ready = account.whenReady()) {
        clock.advance(100);
        await ready;
      }
    }
    expect(lines).toEqual([
      expect.stringContaining('a user waits 4000 ms'),
      expect.stringContaining('a user waits 3000 ms'),
    ]);
  });

  it('is forgotten only when it holds and owes nothing', () => {
    const clock = new VirtualClock();
    const accounts = createAccounts(undefined, clock);
    const account = accounts.get(ADA)!;
    const isKept = (): boolean => {
      accounts.removeIdle();
      return accounts.get(ADA) === account;
    };
    account.acquire('connections');
    expect(isKept()).toBe(true);
    account.release('connections');
    account.spend(100);
    expect(isKept()).toBe(true);
    clock.advance(1_000);
    expect(isKept()).toBe(false);
  });

  it('has the default quotas if the option throws', () => {
    const accounts = createAccounts(() => ({ sessions: -1 }), new VirtualClock());
    expect(accounts.get(ADA)?.quotas.sessions).toBe(64);
  });
});

async function serve(options: Partial<RpcServerOptions>, maxConcurrentCalls?: number) {
  const [clock, network] = [new VirtualClock(), memoryNetwork()];
  const auth = ({ token = '' }) => ({ id: token, roles: [] });
  const server = new RpcServer({
    address: 'a:1',
    listener: network,
    clock,
    auth,
    defaultRoles: ['*'],
    ...options,
  });
  const served: string[] = [];
  const service = createFunctionService({
    work: (name: string, durationMs: number) => {
      served.push(name);
      clock.advance(durationMs);
    },
    hang: () => new Promise(() => undefined),
  });
  server.register('desk', service, { limits: { maxConcurrentCalls } });
  await server.listen();
  const dial = async (token: string) => {
    const channel = await openChannel('a:1', { transport: network, token });
    onTestFinished(() => channel.close());
    return (method: string, ...args: unknown[]) => callFunction(channel, 'desk', method, args);
  };
  return { clock, dial, served, server };
}

it('the requests of a user wait for its quota of work on all its connections, while others are served', async () => {
  const { clock, dial, served } = await serve({ quotas: { workMs: 10 } });
  const [first, second, ada] = [await dial('mallory'), await dial('mallory'), await dial('ada')];
  const calls = [first, first, first, second].map((call) => call('work', 'mallory', 100));
  await calls[0];
  await ada('work', 'ada', 0);
  await ada('work', 'ada', 0);
  expect(served).toEqual(['mallory', 'ada', 'ada']);
  await expect.poll(() => (clock.advance(100), served.length), { interval: 1 }).toBe(6);
  await Promise.all(calls);
});

it('short requests only use up the quota of work while another caller competes', async () => {
  const { dial, server } = await serve({ quotas: { workMs: 1 } });
  const [ada, bob] = [await dial('ada'), await dial('bob')];
  for (let left = 20; left > 0; left--) await ada('work', 'ada', 8);
  expect(server.getAccount(ADA)!.getDelayMs()).toBe(0);
  await bob('work', 'bob', 0);
  await ada('work', 'ada', 8);
  expect(server.getAccount(ADA)!.getDelayMs()).toBeGreaterThan(0);
});

it('refused requests use up the quota of work', async () => {
  const { dial, server } = await serve({ quotas: { workMs: 1 } });
  const call = await dial('ada');
  for (let left = 100; left > 0; left--) call('unknown').catch(() => undefined);
  await expect.poll(() => server.getAccount(ADA)!.getDelayMs()).toBeGreaterThan(0);
});

it.each([
  ['its quota', { quotas: { calls: 4 } }, undefined],
  ['the server', { limits: { maxServerCalls: 9 } }, undefined],
  ['a service', {}, 9],
])('calls that never return leave room for other users in %s', async (_, options, maxConcurrentCalls) => {
  const { dial } = await serve(options, maxConcurrentCalls);
  const [first, second, ada] = [await dial('mallory'), await dial('mallory'), await dial('ada')];
  for (let left = 4; left > 0; left--) first('hang').catch(() => undefined);
  await expect(first('hang')).rejects.toThrow('Overloaded');
  await expect(second('hang')).rejects.toThrow('Overloaded');
  await ada('work', 'ada', 0);
});
