import { CacheBudget } from 'decoraft/internal/state-machine';
import { startNode } from 'decoraft/server';
import { expect, it } from 'vitest';
import { defineMigration } from '../../../support/releases.js';
import { EntityLog } from './entity-log.js';
import { Canvas, LargeCanvas } from './generated/operations.js';

class SecondCanvas extends LargeCanvas {}
defineMigration(SecondCanvas, Canvas);

const KEYS = 'abcdefghijkl'.split('');

/** Returns small entities that are all awake. The cache has room for five large ones. */
function fill(memory?: CacheBudget): EntityLog {
  const log = new EntityLog(SecondCanvas, memory);
  log.twin = undefined;
  for (const key of KEYS) log.call('add', key, 'nothing');
  expect(log.status.awake).toBe(KEYS.length);
  return log;
}

it.each(['text', 'bytes', 'numbers', 'timer'])('awake entities that grow by %s go to sleep', (kind) => {
  const log = fill();
  for (const key of KEYS) log.call('add', key, kind);
  expect(log.status.awake).toBeLessThanOrEqual(6);
});

it.each<[string, (log: EntityLog) => unknown]>([
  ['creation', (log) => KEYS.map((key) => log.call('add', `new ${key}`, 'nothing'))],
  ['query', (log) => KEYS.map((key) => log.query('count', key))],
  ['migration', (log) => log.append({ kind: 'advance-time' })],
])('the cache counts initial binary data after a %s', (_name, wakeAll) => {
  const log = fill();
  log.activate(2);
  wakeAll(log);
  expect(log.status.awake).toBe(5);
});

it('the groups of a node share one limit, and an idle one makes room', () => {
  const memory = new CacheBudget(450_000);
  const logs = [fill(memory), fill(memory)];
  for (const log of logs) for (const key of KEYS) log.call('add', key, 'bytes');
  expect(logs.map(({ status }) => status.awake)).toEqual([0, 5]);
  expect(KEYS.map((key) => logs[0]!.query('count', key))).toEqual(KEYS.map(() => 1));
  for (const { replica } of logs) replica.close();
  expect(memory.bytes).toBe(0);
});

it('a node refuses a cache that would fill its heap', async () => {
  const node = { id: 'a', peers: { a: '127.0.0.1:0' }, dataDir: ':memory:', machines: {}, insecure: true };
  await expect(startNode({ ...node, settings: { cacheBytes: 1e15 } })).rejects.toThrow(
    /cacheBytes must be at most \d+ .*--max-old-space-size/,
  );
});
