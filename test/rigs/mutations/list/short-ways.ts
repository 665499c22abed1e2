import type { Mutation } from '../mutation.js';

const TOOLKIT = 'packages/decoraft/src/toolkit';
const REALM_TEST = 'test/toolkit/state-machine/batches/realm.test.ts';
const EVENTS_TEST = 'test/toolkit/state-machine/batches/events.test.ts';

/** Work that a batch shares, or that the usual value skips. */
export const SHORT_WAYS: readonly Mutation[] = [
  {
    name: 'a logger runs in the realm of a batch',
    test: REALM_TEST,
    file: `${TOOLKIT}/base/safe-text.ts`,
    find: '      leaveRealm();\n',
    replace: '',
  },
  {
    name: 'authorize runs in the realm of a batch',
    test: REALM_TEST,
    file: `${TOOLKIT}/rpc/security/access.ts`,
    find: '    leaveRealm();\n',
    replace: '',
  },
  {
    name: 'the program keeps the realm after a batch',
    test: REALM_TEST,
    file: `${TOOLKIT}/state-machine/realm/realm.ts`,
    find: '    leaveRealm();\n',
    replace: '',
  },
  {
    name: 'a call sees a built-in that an earlier call of its batch has assigned',
    test: REALM_TEST,
    file: `${TOOLKIT}/state-machine/realm/realm.ts`,
    find: '  forgetChangedMethods();\n',
    replace: '',
  },
  {
    name: 'only an event with a subscriber is checked',
    test: EVENTS_TEST,
    file: `${TOOLKIT}/state-machine/events/checked-event.ts`,
    find: 'this.#value = walk.add(value);',
    replace: 'this.#value = isWanted ? walk.add(value) : undefined;',
  },
  {
    name: 'a result with an undeclared property counts as usual',
    test: 'packages/decoraft/test/toolkit/protocol/usual-value.test.ts',
    file: `${TOOLKIT}/protocol/usual-value.ts`,
    find: '    if (declared && !shape) return UNUSUAL;\n',
    replace: '',
  },
];
