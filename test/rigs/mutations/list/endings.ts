import type { Mutation } from '../mutation.js';

const CLIENT = 'packages/decoraft/src/client';
const COLLECTIONS = 'packages/collections/src';
const CALLBACKS_TEST = 'test/client/endings/callbacks.slow.test.ts';
const ENTRIES_TEST = 'test/client/endings/ephemeral-entries.slow.test.ts';
const HOLDERS_TEST = 'test/client/endings/holders.slow.test.ts';

/** The end of a client's session: callbacks and ephemeral entries return, and holders are fenced. */
export const ENDINGS: readonly Mutation[] = [
  {
    name: 'a lost subscription is not restored',
    test: CALLBACKS_TEST,
    title: 'reports a gap once',
    file: `${CLIENT}/resuming-watcher.ts`,
    find: '    this.#declared?.restore(reason);\n',
    replace: '',
  },
  {
    name: 'a gap without a listener is silent',
    test: CALLBACKS_TEST,
    title: 'is printed',
    file: `${CLIENT}/listen.ts`,
    find: 'if (this.#gapListeners.size > 0) return',
    replace: 'if (this.#gapListeners.size >= 0) return',
  },
  {
    name: 'a declaration returns for another user',
    test: CALLBACKS_TEST,
    title: 'another user logs in',
    file: `${CLIENT}/cluster.ts`,
    find: "    if (reset.reason === 'userChanged') this.#restorer.endAll(reset.error);\n",
    replace: '',
  },
  {
    name: 'a drain waits for a lost declaration',
    test: CALLBACKS_TEST,
    title: 'does not wait for a callback',
    file: `${CLIENT}/restorer.ts`,
    find: "status === 'closed' ? this.#entries : this.#restoring",
    replace: "status === 'closed' ? this.#entries : []",
  },
  {
    name: 'a queued command runs in the next session',
    test: 'test/state-machine/sessions/session-expiry.slow.test.ts',
    title: 'repeats none',
    file: `${CLIENT}/commands/command-executor.ts`,
    find: '    if (this.#options.user !== undefined) return;\n',
    replace: '    if (this.#options) return;\n',
  },
  {
    name: 'a deleted ephemeral entry returns',
    test: ENTRIES_TEST,
    title: 'deletes it while its own is offline',
    file: `${COLLECTIONS}/map/replicated-map.machine.ts`,
    find: 'current.id === id : this.lapsed.has(id)',
    replace: 'current.id === id : true',
  },
  {
    name: 'an ephemeral entry returns over that of another client',
    test: ENTRIES_TEST,
    title: 'its key was taken',
    file: `${COLLECTIONS}/map/replicated-map.machine.ts`,
    find: 'current ? current.id === id :',
    replace: 'current ? true :',
  },
  {
    name: 'an ephemeral entry keeps its ID in a new cluster',
    test: ENTRIES_TEST,
    title: 'with the same ID',
    file: `${COLLECTIONS}/map/ephemeral-entries.ts`,
    find: "reason === 'clusterChanged'",
    replace: 'reason === undefined',
  },
  {
    name: 'an ephemeral entry with a condition returns',
    test: ENTRIES_TEST,
    title: 'set with a condition',
    file: `${COLLECTIONS}/map/ephemeral-entries.ts`,
    find: 'if (!condition) return declared',
    replace: 'if (declared) return declared',
  },
  {
    name: 'a lost lock raises no fence',
    test: HOLDERS_TEST,
    title: 'until its release',
    file: `${COLLECTIONS}/support/holding.ts`,
    find: '    this.#fence.raise(reason);\n',
    replace: '',
  },
  {
    name: 'the work of a lost lock is not fenced',
    test: HOLDERS_TEST,
    title: 'only the commands of the work',
    file: `${CLIENT}/fences.ts`,
    find: 'blocking ?? enclosing.find(({ loss }) => loss)',
    replace: 'blocking',
  },
  {
    name: 'a fence waits for the timer after a freeze',
    test: HOLDERS_TEST,
    title: 'before the timer',
    file: `${CLIENT}/fences.ts`,
    find: '      for (const check of this.#sessionChecks) check();\n',
    replace: '',
  },
  {
    name: 'a fence does not apply to other groups',
    test: HOLDERS_TEST,
    title: 'until its release',
    file: `${CLIENT}/cluster.ts`,
    find: 'parts.parentFences ?? new Fences()',
    replace: 'new Fences()',
  },
];
