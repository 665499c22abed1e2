import type { Mutation } from '../mutation.js';

const SOURCES = 'packages/collections/src';
const MAP = `${SOURCES}/map/replicated-map.machine.ts`;
const MEMBERSHIP = 'packages/decoraft/src/features/membership';

/** A collection, the membership of processes, or the migration of a machine breaks its promise. */
export const COLLECTIONS: readonly Mutation[] = [
  {
    name: 'locks: a request for several locks only waits for the first',
    focus: 'locks',
    file: `${SOURCES}/locks/locks.machine.ts`,
    find: 'names.every((name) => !this.lines.has(name))',
    replace: '!this.lines.has(firstName)',
  },
  {
    name: 'locks: two grants share a fencing token',
    focus: 'locks',
    file: `${SOURCES}/locks/locks.machine.ts`,
    find: 'Math.max(this.lastToken + 1, this.context.index)',
    replace: 'Math.ceil(this.context.index / 10)',
  },
  {
    name: 'locks: a request that has timed out is not withdrawn',
    focus: 'locks',
    file: `${SOURCES}/locks/lock.ts`,
    find: 'withdraw: ({ id }, newId) => this.#locks.release(id, newId)',
    replace: 'withdraw: async () => undefined',
  },
  {
    name: 'semaphores: one free permit satisfies a request for two',
    focus: 'semaphores',
    file: `${SOURCES}/support/wait-line.ts`,
    find: 'if (queue.used + claim.permits > queue.permits) break;',
    replace: 'if (queue.used >= queue.permits) break;',
  },
  {
    name: 'elections: two clients lead at the same time',
    focus: 'chiefs',
    file: `${SOURCES}/elections/elections.machine.ts`,
    find: 'getPermitQueue(queues, name, 1)',
    replace: 'getPermitQueue(queues, name, 2)',
  },
  {
    name: 'barriers: a party leaves while another one is inside',
    focus: 'barriers',
    file: `${SOURCES}/barriers/barriers.machine.ts`,
    find: 'if (opening.inside.size > 0) {',
    replace: 'if (opening.inside.size > 1) {',
  },
  {
    name: 'maps: compareAndSet overwrites a deletion',
    focus: 'maps',
    file: MAP,
    find: 'if (!isSameData(this.find(key)?.value, expected)) return false;',
    replace: 'if (!isSameData(this.find(key)?.value ?? expected, expected)) return false;',
  },
  {
    name: 'maps: a removal sends no event',
    focus: 'maps',
    file: MAP,
    find: "this.notify({ kind: 'removed', key, version: this.version, reason });",
    replace: "if (key === '') this.notify({ kind: 'removed', key, version: this.version, reason });",
  },
  {
    name: 'maps: the expiry of an entry starts no timer for the next one',
    focus: 'maps',
    file: MAP,
    find: 'this.ensureTimer(this.#expiries.after(time));',
    replace: '',
  },
  {
    name: 'members: a lease outlasts the timeout of its member',
    focus: 'heartbeats',
    file: `${MEMBERSHIP}/lease.ts`,
    find: 'const LEASE_FRACTION = 0.75;',
    replace: 'const LEASE_FRACTION = 1.5;',
  },
  {
    name: 'members: a leader counts from the heartbeats of its earlier term',
    focus: 'heartbeats',
    file: `${MEMBERSHIP}/heartbeats/failure-detector.ts`,
    find: 'this.#lastSeen.clear();',
    replace: '',
  },
  {
    name: 'versions: a migration drops the result of migrate()',
    focus: 'migrations',
    file: 'packages/decoraft/src/toolkit/state-machine/machines/migration.ts',
    find: 'result = runInContext(context, () => runUserCode(() => self.migrate!(old)));',
    replace: 'result = {};',
  },
  {
    name: 'queues: an item gets the ID of one that a restore has lost',
    test: 'test/features/dump/kept-ids.slow.test.ts',
    file: `${SOURCES}/queue/queue-transitions.ts`,
    find: 'Math.max(this.lastItem + 1, this.context.index)',
    replace: 'this.lastItem + 1',
  },
  {
    name: 'maps: an entry gets a version that a restore has lost',
    test: 'test/features/dump/kept-ids.slow.test.ts',
    file: MAP,
    find: 'Math.max(this.version + 1, this.context.index)',
    replace: 'this.version + 1',
  },
];
