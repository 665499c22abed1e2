import type { Mutation } from '../mutation.js';

const FIELDS = 'packages/decoraft/src/toolkit/state-machine/fields';
const RUN = `${FIELDS}/read-only/read-only-run.ts`;
const PROXIES = `${FIELDS}/proxies`;
const KEPT = 'test/toolkit/state-machine/shared-objects/kept-proxies.test.ts';
const READS = 'test/toolkit/state-machine/read-only/reads.test.ts';
const WRITES = 'test/toolkit/state-machine/read-only/writes.slow.test.ts';

export const READ_ONLY: readonly Mutation[] = [
  {
    name: 'read-only: a callback receives the stored element',
    test: WRITES,
    file: `${PROXIES}/arrays.ts`,
    find: 'callback.call(receiver, shown, at, this.proxy)',
    replace: 'callback.call(receiver, item, at, this.proxy)',
  },
  {
    name: 'read-only: a query receives the stored date',
    test: WRITES,
    file: `${FIELDS}/content-copy.ts`,
    find: 'return new Date(value.getTime());',
    replace: 'return value;',
  },
  {
    name: 'read-only: native code compares the proxies of Maps',
    test: READS,
    file: `${PROXIES}/collections.ts`,
    find: 'key === Symbol.toStringTag ||',
    replace: '',
  },
  {
    name: 'read-only: a live query misses changes within its result',
    test: READS,
    file: RUN,
    find: 'this.noteDeepRead(sources);',
    replace: '',
  },
  {
    name: 'read-only: a page shares its keys with the cache',
    test: 'test/toolkit/state-machine/read-only/release.slow.test.ts',
    file: 'packages/decoraft/src/toolkit/protocol/indexes.ts',
    find: 'copyKey(key)',
    replace: 'key',
  },
  {
    name: 'shared objects: a query sees one object as two',
    test: 'test/toolkit/state-machine/shared-objects/shared-objects.slow.test.ts',
    file: `${PROXIES}/arrays.ts`,
    find: '[self.call.find(item), ...from]',
    replace: '[item, ...from]',
  },
  {
    name: 'shared objects: a roll-back keeps a pushed element',
    test: 'test/toolkit/state-machine/shared-objects/shared-objects.slow.test.ts',
    file: `${PROXIES}/arrays.ts`,
    find: 'log.onRollback(() => (source.length = length));',
    replace: '',
  },
  {
    name: 'kept proxies: the digest has the path of an earlier call',
    test: 'test/toolkit/state-machine/shared-objects/shared-objects.slow.test.ts',
    file: `${PROXIES}/handler.ts`,
    find: 'this.hash = undefined;',
    replace: '',
  },
  {
    name: 'kept proxies: a call sees the deletions of a failed command',
    test: KEPT,
    file: `${PROXIES}/handler.ts`,
    find: 'log.onRollback(() => (this.pending = undefined));',
    replace: '',
  },
  {
    name: 'kept proxies: a command writes to an object that it has not reached',
    test: KEPT,
    file: `${PROXIES}/proxies.ts`,
    find: 'callNumber === this.callNumber && this.#call',
    replace: 'callNumber >= 0 && this.#call',
  },
  {
    name: 'copies of bytes: a live query misses their change',
    test: KEPT,
    file: `${FIELDS}/undo-log.ts`,
    find: 'this.beforeWrite(value, ALL_KEYS);',
    replace: '',
  },
  {
    name: 'copies of bytes: the quota counts the original as removed',
    test: KEPT,
    file: `${FIELDS}/undo-log.ts`,
    find: 'this.#contents?.get(value)?.source ?? unwrap(value)',
    replace: 'unwrap(value)',
  },
  {
    name: 'copies of bytes: a field keeps detached memory',
    test: KEPT,
    file: `${FIELDS}/undo-log.ts`,
    find: 'copy.isDetached && this.abort()',
    replace: 'copy.isDetached',
  },
  {
    name: 'copies of bytes: a checkpoint does not restore them',
    test: KEPT,
    file: `${FIELDS}/object-graph.ts`,
    find: 'new Map(this.#contents)',
    replace: 'new Map<unknown, object>()',
  },
];
