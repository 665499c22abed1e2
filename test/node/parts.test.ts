/** A node that is assembled from `RpcServer` and `RaftService` is as safe as one of `startNode`. */
import { connect, DecoraftError } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import {
  durableStorage,
  memoryStorage,
  RaftService,
  type RaftServiceOptions,
  RpcServer,
  type RpcServerOptions,
  type Storage,
} from 'decoraft/parts';
import { createFunctionService, createSecret, entities, type Logger } from 'decoraft/server';
import { readdirSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { getHeapStatistics } from 'node:v8';
import { backup } from 'decoraft/features/backup';
import { addMonitor } from 'decoraft/internal/features/monitoring';
import { interceptStartNode } from 'decoraft/internal/node';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Counter } from '../../examples/counter/src/counter.machine.js';
import { CounterClient } from '../../examples/counter/src/generated/counter.client.js';
import '../../examples/counter/src/generated/operations.js';
import { Payslip, Porter } from '../toolkit/state-machine/access/generated/operations.js';
import { Account } from '../toolkit/state-machine/entities/generated/operations.js';
import { closeAll, later } from '../support/later.js';
import { createDirectory } from '../features/monitoring/promtool.js';

const address = '127.0.0.1:0';
const secret = createSecret();

afterEach(async () => {
  await closeAll();
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
});

type Machines = Readonly<Record<string, Parameters<RaftService['register']>[1]>>;

async function listen(options: Partial<RpcServerOptions> = {}): Promise<RpcServer> {
  const server = later(new RpcServer({ address, logger: noopLogger, ...options }));
  await server.listen();
  return server;
}

function createGroup(server: RpcServer, machines: Machines, options: Partial<RaftServiceOptions> = {}) {
  const raft = later(new RaftService({ server, storage: memoryStorage(), id: 'a', ...options }));
  for (const [name, machine] of Object.entries(machines)) raft.register(name, machine);
  return { raft, start: () => raft.bootstrap({ a: server.address }) };
}

function recordWarnings(): { readonly logger: Logger; readonly warnings: readonly string[] } {
  const warnings: string[] = [];
  return { warnings, logger: { log: (level, message) => void (level === 'warn' && warnings.push(message)) } };
}

describe('a server', () => {
  it('reads DECORAFT_SECRET, and refuses a stranger', async () => {
    vi.stubEnv('DECORAFT_SECRET', secret);
    const server = await listen();
    await createGroup(server, { counter: new Counter() }).start();
    const add = async (options = {}): Promise<number> =>
      new CounterClient(later(await connect([server.address], options)), 'counter').add(1);
    await expect(add()).rejects.toMatchObject({ code: 'Unauthenticated' });
    expect(await add({ secret })).toBe(1);
  });

  it('needs authentication in production, unless DECORAFT_INSECURE is set', () => {
    vi.stubEnv('NODE_ENV', 'production');
    expect(() => new RpcServer({ address })).toThrow('NODE_ENV is production, but the node has no secret');
    vi.stubEnv('DECORAFT_INSECURE', 'true');
    expect(new RpcServer({ address: '0.0.0.0:0' }).authenticates).toBe(false);
    expect(() => new RpcServer({ address, insecure: false })).toThrow('NODE_ENV is production');
  });

  it.each([
    [{ secrets: secret }, 'unknown option secrets'],
    [{ insecure: 'false' }, "insecure must be true or false, got 'false'"],
  ])('refuses an option that would leave it open: %#', (options, message) => {
    expect(() => new RpcServer({ address, ...(options as object) })).toThrow(message);
  });

  it('writes its errors to standard error', async () => {
    const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
    const server = await listen({ logger: undefined });
    server.register('clumsy', createFunctionService({ drop: () => Promise.reject(new Error('the vase')) }));
    await createGroup(server, {}).start();
    const cluster = later(await connect([server.address]));
    await expect(cluster.service('clumsy').call('drop')).rejects.toThrow(DecoraftError);
    expect(write.mock.calls.join()).toContain('error the handler of clumsy.drop failed: the vase');
  });

  it('derives the memory for the arguments of users from the heap', () => {
    const { maxUserHeapBytes } = new RpcServer({ address }).limits;
    expect(maxUserHeapBytes / getHeapStatistics().heap_size_limit).toBeCloseTo(1 / 8, 1);
  });

  it('protects its metrics with DECORAFT_MONITOR_TOKEN', async () => {
    vi.stubEnv('DECORAFT_MONITOR_TOKEN', 'for-prometheus');
    const server = await listen();
    addMonitor({ server, groups: () => [] });
    const url = `http://${server.address}/metrics`;
    expect((await fetch(url)).status).toBe(401);
    expect((await fetch(url, { headers: { authorization: 'Bearer for-prometheus' } })).status).toBe(200);
  });
});

describe('a group', () => {
  it('refuses an option that only the server has', async () => {
    const server = await listen();
    expect(() => createGroup(server, {}, { secret } as object)).toThrow('RaftService: unknown option secret');
  });

  it('does not start if roles open entities without access', async () => {
    const server = await listen({ secret, defaultRoles: ['*'] });
    const { start } = createGroup(server, { accounts: entities(Account) });
    await expect(start()).rejects.toThrow('Account.access is missing');
  });

  it('does not start with roles that ref could not follow', async () => {
    const server = await listen({ secret, roles: { 'payslips.open': ['staff'] } });
    const { start } = createGroup(server, { payslips: entities(Payslip), porter: new Porter() });
    await expect(start()).rejects.toThrow('a machine calls it with ref');
  });

  it('warns of likely mistakes through the logger of its server, when all groups have their machines', async () => {
    const { logger, warnings } = recordWarnings();
    const server = await listen({ secret, logger, roles: { 'counter.add': ['*'], conuter: ['*'] } });
    const first = createGroup(server, { porter: new Porter() });
    const second = createGroup(server, {}, { group: 'second' });
    await first.start();
    second.raft.register('counter', new Counter());
    await second.start();
    expect(warnings).toEqual([
      expect.stringContaining("porter calls 'payslips' with ref, but its group has no such machine"),
      expect.stringContaining("roles['conuter'] has no effect"),
    ]);
  });

  it('passes its logger on to its storage', async () => {
    const { logger, warnings } = recordWarnings();
    const storage: Storage = {
      open(options) {
        options.logger?.log('warn', 'the disk is old');
        return memoryStorage().open(options);
      },
    };
    await createGroup(await listen({ logger }), {}, { storage }).start();
    expect(warnings).toEqual(['the disk is old']);
  });

  it('refuses DECORAFT_BACKUP without the feature backup', async () => {
    vi.stubEnv('DECORAFT_BACKUP', pathToFileURL(createDirectory()).href);
    const server = await listen();
    expect(() => createGroup(server, {})).toThrow('add backup() of decoraft/features/backup');
  });

  it('is backed up if DECORAFT_BACKUP is set', async () => {
    const backups = createDirectory();
    vi.stubEnv('DECORAFT_BACKUP', pathToFileURL(backups).href);
    const server = await listen();
    await createGroup(
      server,
      { counter: new Counter() },
      { storage: durableStorage(createDirectory()), features: [backup()] },
    ).start();
    await expect.poll(() => readdirSync(backups), { timeout: 20_000 }).not.toEqual([]);
    await closeAll();
  });

  it('does not start while the command line only loads the machines of a program', async () => {
    const { start } = createGroup(await listen(), { counter: new Counter() });
    interceptStartNode(() => undefined);
    onTestFinished(() => interceptStartNode(undefined));
    await expect(start()).rejects.toThrow('pass a module with --app');
  });
});
