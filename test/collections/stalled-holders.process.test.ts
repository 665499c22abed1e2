import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { Elections, Locks, ReplicatedMap, Semaphores } from '@decoraft/collections';
import {
  LeaderElection,
  Lock,
  type LockedWork,
  ReplicatedMapClient,
  Semaphore,
} from '@decoraft/collections/client';
import { type Cluster, connect } from 'decoraft/client';
import { createFunctionService, startNode } from 'decoraft/server';
import { transformSync } from 'esbuild';
import { it, type TestContext } from 'vitest';
import { freePeers } from '../support/node-process.js';

const HOLDER = readFileSync(new URL('stalled-holder.mjs', import.meta.url), 'utf8');

const SUCCESSORS: Record<string, (cluster: Cluster, name: string) => Promise<unknown>> = {
  lock: (cluster, name) => new Lock(cluster, 'locks', name).acquire(),
  permit: (cluster, name) => new Semaphore(cluster, 'semaphores', name, { permits: 1 }).acquire(),
  leadership: (cluster, name) => new LeaderElection(cluster, 'elections', name).campaign(),
};

const OUTCOMES: Record<string, string> = {
  'at once': 'refused',
  directly: 'refused',
  'in a second branch': 'refused',
  'from a timer': 'refused',
  'from an older emitter': 'refused',
  'from an older batcher': 'refused',
  'from an abort listener': 'refused',
  'on a second connection': 'refused',
  'through a service': 'refused',
  'through a service, in a second branch': 'refused',
  'through a service, from an older batcher': 'refused',
  // The promise excludes this write, and the next row is its remedy. That call rejects with the signal's reason.
  'from an older batcher, after the release': 'written',
  'from an older batcher, after the release, with the signal': 'Unavailable',
};

const ROWS = Object.keys(SUCCESSORS).flatMap((kind) =>
  ['using', 'await using'].flatMap((form) =>
    Object.keys(OUTCOMES).map((way) => ({ kind, form, way, name: `${kind}, ${form}, ${way}` })),
  ),
);

it.concurrent('a frozen holder writes nothing, where await using is compiled', (context) =>
  freezeHolder(context, transformSync(HOLDER, { supported: { using: false } }).code));

it.concurrent('a frozen holder writes nothing, where await using is native', (context) =>
  freezeHolder(context, HOLDER));

// Virtual timers do not pass a context on, so this test needs real ones.
it.concurrent('a round beyond maxHoldMs is fenced, but not the next round that its timer starts', async ({
  expect,
}) => {
  const peers = { a: (await freePeers())['a']! };
  const machines = { locks: new Locks(), map: new ReplicatedMap() };
  await using node = await startNode({ id: 'a', peers, dataDir: ':memory:', machines });
  await using cluster = await connect([node.address]);
  const map = new ReplicatedMapClient<string>(cluster, 'map');
  const lock = new Lock(cluster, 'locks', 'sweep');
  const rounds = Promise.withResolvers<unknown>();
  const runSlowRound = ({ signal }: LockedWork): Promise<never> => {
    signal.addEventListener('abort', () => {
      const late = map.set('round', 'slow');
      late.catch(() => undefined);
      // The timer has no delay. It is here because a timer inherits the fence of the slow round.
      setTimeout(() =>
        rounds.resolve(Promise.allSettled([late, lock.using(() => map.set('round', 'next'))])),
      );
    });
    return new Promise(() => undefined);
  };
  await expect(lock.using(runSlowRound, { maxHoldMs: 1 })).rejects.toMatchObject({
    code: 'DeadlineExceeded',
  });
  expect(await rounds.promise).toMatchObject([
    { reason: { data: { lost: 'lock sweep' } } },
    { status: 'fulfilled' },
  ]);
  expect(await map.get('round')).toBe('next');
});

/** Freezes one process with the holders of all rows, until a successor has taken each resource and written. */
async function freezeHolder({ expect, onTestFinished }: TestContext, code: string): Promise<void> {
  const address = (await freePeers())['a']!;
  const machines = {
    locks: new Locks(),
    semaphores: new Semaphores(),
    elections: new Elections(),
    map: new ReplicatedMap(),
  };
  const store = createFunctionService({ set: async (key: string) => void (await map.set(key, 'stale')) });
  await using node = await startNode({
    id: 'a',
    peers: { a: address },
    dataDir: ':memory:',
    machines,
    services: { store },
  });
  await using cluster = await connect([node.address]);
  const map: ReplicatedMapClient<string> = new ReplicatedMapClient(cluster, 'map', {
    consistency: 'linearizable',
  });

  const holder = spawn(process.execPath, ['--input-type=module', '--eval', code], {
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  });
  onTestFinished(() => void holder.kill('SIGKILL'));
  const exit = new AbortController();
  holder.on('exit', () => exit.abort());
  const receive = () => once(holder, 'message', { signal: exit.signal });
  holder.send({ address, rows: ROWS });
  await receive();
  holder.kill('SIGSTOP');
  await Promise.all(
    ROWS.map(async ({ kind, name }) => {
      await SUCCESSORS[kind]!(cluster, name);
      await map.set(name, 'successor');
    }),
  );
  holder.send('continue');
  holder.kill('SIGCONT');

  const [results] = await receive();
  expect(results).toEqual(
    ROWS.map(({ name, way }) => ({ name, outcome: OUTCOMES[way], afterwards: 'written' })),
  );
  const values = await Promise.all(ROWS.map(async ({ name }) => [name, await map.get(name)]));
  expect(values).toEqual(
    ROWS.map(({ name, way }) => [name, OUTCOMES[way] === 'written' ? 'stale' : 'successor']),
  );
}
