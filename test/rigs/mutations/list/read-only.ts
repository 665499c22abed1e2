import type { Mutation } from '../mutation.js';

const RUN = 'packages/decoraft/src/toolkit/state-machine/fields/read-only/read-only-run.ts';
const VIEWS = 'packages/decoraft/src/toolkit/state-machine/fields/read-only/views.ts';
const READS = 'test/toolkit/state-machine/read-only/reads.test.ts';
const WRITES = 'test/toolkit/state-machine/read-only/writes.slow.test.ts';

export const READ_ONLY: readonly Mutation[] = [
  {
    name: 'read-only: a callback receives the stored element',
    test: WRITES,
    file: VIEWS,
    find: 'callback.call(receiver, this.show(item), at, this.proxy)',
    replace: 'callback.call(receiver, item, at, this.proxy)',
  },
  {
    name: 'read-only: a query receives the stored date',
    test: WRITES,
    file: RUN,
    find: 'new Date((source as Date).getTime())',
    replace: 'source',
  },
  {
    name: 'read-only: native code compares the proxies of Maps',
    test: READS,
    file: VIEWS,
    find: 'if (key === Symbol.toStringTag) this.run.demandCopy(source);',
    replace: '',
  },
  {
    name: 'read-only: a live query misses changes within its result',
    test: READS,
    file: RUN,
    find: 'this.observer?.readDeeply(sources);',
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
    file: 'packages/decoraft/src/toolkit/state-machine/fields/read-only/views.ts',
    find: 'self.source.includes(self.run.findSource(item),',
    replace: 'self.source.includes(item,',
  },
  {
    name: 'shared objects: a roll-back keeps a pushed element',
    test: 'test/toolkit/state-machine/shared-objects/shared-objects.slow.test.ts',
    file: 'packages/decoraft/src/toolkit/state-machine/fields/undo-log.ts',
    find: 'log.onRollback(() => (target.length = length));',
    replace: '',
  },
];
