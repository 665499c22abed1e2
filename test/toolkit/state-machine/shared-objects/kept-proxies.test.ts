import type { StateMachine } from 'decoraft';
import { CacheBudget } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { getOpenedSession, machineId } from 'decoraft/internal/protocol';
import { decodeValue, DEFAULT_QUOTAS } from 'decoraft/internal/rpc';
import assert from 'node:assert';
import { describe, expect, it } from 'vitest';
import { define, Scripted, TableLog } from '../tables/table-log.js';

interface Job {
  id: number;
  due?: Date;
}

class Jobs extends Scripted {
  jobs: Job[] = [];
  byId = new Map<number, Job>();
  ids = new Set<number>();
  bytes = new Uint8Array(20_000);
}
define(Jobs);

class Crowd extends Jobs {
  override jobs = Array.from({ length: 100 }, () => ({ id: 1 }));
}
define(Crowd);

const scan = ({ jobs }: Jobs): number => jobs.reduce((sum, { id }) => sum + id, 0);

function start({ count = 1_000, cacheBytes = 2 ** 24, create = (): StateMachine => new Jobs() } = {}) {
  const cache = new CacheBudget(cacheBytes);
  const log = new TableLog<Jobs>(create, { cache });
  log.run((self) => {
    self.jobs = Array.from({ length: count }, (_, id) => ({ id }));
    self.byId = new Map(self.jobs.map((job) => [job.id, job]));
  });
  /** Returns the proxy of the first job after a scan. Only a test or a library that stays loaded can keep it. */
  const leak = (method: 'read' | 'run'): Job => {
    let first: Job | undefined;
    log[method]((self) => void (scan(self), (first = self.jobs[0])));
    return first!;
  };
  return { cache, leak, log };
}

describe('the proxies of an instance', () => {
  it('serve its later commands and queries, and count as cached', () => {
    const { cache, leak, log } = start();
    const first = leak('read');
    expect([leak('run') === first, leak('read') === first]).toEqual([true, true]);
    expect(cache.bytes).toBeGreaterThan(100_000);
    log.replica.proxies.clear();
    expect(cache.bytes).toBe(0);
    expect(leak('read')).not.toBe(first);
  });

  it.each([
    ['few', { count: 5 }],
    ['more than a quarter of the budget', { cacheBytes: 400_000 }],
  ])('are not kept if they are %s', (_, options) => {
    const { cache, leak } = start(options);
    expect(leak('read')).not.toBe(leak('read'));
    expect(cache.bytes).toBe(0);
  });

  it('leave once commands have stored as much as they take, because they may hold deleted objects', () => {
    const { cache, leak, log } = start();
    leak('read');
    log.run(({ jobs }) => void jobs.push({ id: 0, text: 'x'.repeat(500_000) } as Job));
    expect(cache.bytes).toBe(0);
  });

  it('leave with an entity that falls asleep', () => {
    const { cache, leak, log } = start({ create: () => entities(Jobs) });
    leak('read');
    log.replica.entities.stores.get(machineId('things'))!.putToSleep('a');
    expect(cache.bytes).toBe(0);
  });

  it('are not kept for an entity that does not exist', () => {
    const cache = new CacheBudget();
    const log = new TableLog<Crowd>(() => entities(Crowd), { cache });
    expect(log.read(scan)).toBe(100);
    expect(() => log.run((self) => assert(scan(self) === 0))).toThrow('CommandRejected');
    expect(cache.bytes).toBe(0);
  });

  it('forget the deletions of a command that has failed', () => {
    const { leak, log } = start();
    leak('run');
    const fail = ({ byId, jobs }: Jobs): never => {
      byId.delete(0);
      delete (jobs[0] as Partial<Job>).id;
      throw new Error('no');
    };
    expect(() => log.run(fail)).toThrow('no');
    expect(log.read(({ byId }) => [byId.size, byId.get(0)?.id])).toEqual([1_000, 0]);
  });

  it('follow a command that freezes an object, and then fails', () => {
    const { leak, log } = start();
    log.run(({ jobs }) => void (jobs[0]!.due = new Date(5)));
    leak('read');
    const freeze = ({ jobs }: Jobs): never => {
      Object.freeze(jobs);
      throw new Error('no');
    };
    expect(() => log.run(freeze)).toThrow('no');
    expect(log.run(({ jobs }) => jobs.push({ id: 1 }))).toBe(1_001);
    expect(log.read(({ jobs }) => jobs[0]!.due)).toEqual(new Date(5));
  });

  it('refuse writes between calls, and in a command that has not reached their object', () => {
    const { leak, log } = start();
    log.run(({ jobs }) => void (jobs[0]!.due = new Date(5)));
    const first = leak('run');
    expect(() => (first.id = 7)).toThrow('kept from an earlier call');
    expect(() => log.run(() => (first.id = 7))).toThrow('kept from an earlier call');
    log.run(() => first.due!.setTime(6));
    expect(log.read(({ jobs }) => jobs[0])).toEqual({ id: 0, due: new Date(5) });
  });
});

it('the digest shows which byte a command has changed, and to what', () => {
  const changes = [
    [0, 1],
    [0, 2],
    [4_096, 1],
    [19_999, 1],
  ] as const;
  const digests = changes.map(([at, value]) => {
    const { log } = start({ count: 1 });
    log.run(({ bytes }) => void (bytes[at] = value));
    return log.replica.digest.value;
  });
  expect(new Set(digests).size).toBe(changes.length);
});

describe('a command that detaches binary data', () => {
  const detach = (bytes: Uint8Array): Uint8Array =>
    structuredClone(bytes, { transfer: [bytes.buffer as ArrayBuffer] });
  const readBytes = ({ bytes }: Jobs) => [bytes.length, bytes[0], Object.hasOwn(bytes, 'tag')];

  describe.each([
    ['with an undo log', () => undefined],
    ['with a checkpoint', ({ jobs }: Jobs) => Object.freeze(jobs[0])],
  ])('%s', (_name, begin) => {
    it('is rolled back', () => {
      const { log } = start({ count: 1 });
      const fail = (self: Jobs): void => {
        begin(self);
        detach(Object.assign(self.bytes, { 0: 1, tag: true }));
        throw new Error('undone');
      };
      expect(() => log.run(fail)).toThrow('undone');
      expect(log.run(readBytes)).toEqual([20_000, 0, false]);
    });

    it('can store the new owner of the memory', () => {
      const { log } = start({ count: 1 });
      log.run((self) => void (begin(self), (self.bytes = detach(self.bytes).fill(7) as Jobs['bytes'])));
      expect(log.read(readBytes)).toEqual([20_000, 7, false]);
    });

    it('fails if a field still holds it', () => {
      const { log } = start({ count: 1 });
      const stream = (self: Jobs): void => {
        begin(self);
        void new ReadableStream({ type: 'bytes', start: (controller) => controller.enqueue(self.bytes) });
      };
      expect(() => log.run(stream)).toThrow('detached');
      expect(log.read(readBytes)).toEqual([20_000, 0, false]);
    });
  });
});

it('a live query notices a changed byte, and no command that only reads it', () => {
  const { log } = start({ count: 1 });
  let changeCount = 0;
  log.watch(
    ({ bytes }) => bytes[0],
    () => (changeCount += 1),
  );
  log.run(({ bytes }) => bytes[0]);
  expect(changeCount).toBe(0);
  log.run(({ bytes }) => void (bytes[0] = 1));
  expect(changeCount).toBe(1);
});

it('a user earns no room from the bytes that her commands have read', () => {
  const { log } = start({ count: 1 });
  log.principal = { id: 'eve', roles: [], quotas: DEFAULT_QUOTAS };
  log.session = getOpenedSession(log.append({ kind: 'open-session', timeoutMs: 5_000 }), decodeValue);
  log.run(({ jobs }) => jobs.push(...Array.from({ length: 100 }, () => ({ id: 1 }))));
  expect(log.replica.quotas.getUsed('eve', 'machineBytes')).toBeGreaterThan(5_000);
});

it('a Set stores -0 as 0, also after a deletion', () => {
  const { log } = start({ count: 1 });
  log.run((self) => void (self.ids = new Set([1])));
  expect(log.run(({ ids }) => (ids.delete(1), [...ids.add(-0)]))).toEqual([0]);
});
