import type { Mutation } from '../mutation.js';

const MACHINE = 'packages/decoraft/src/toolkit/state-machine';
const TEST = 'test/toolkit/state-machine/entities/creation.test.ts';

export const CREATION: readonly Mutation[] = [
  {
    name: 'creation: a late command brings an entity back',
    test: TEST,
    file: 'packages/decoraft/src/toolkit/state-machine/transaction/pipeline.ts',
    find: 'operation.needsEntity && stored?.entity.exists === false',
    replace: 'operation.needsEntity && stored && false',
  },
  {
    name: 'creation: a nested call brings an entity back',
    test: TEST,
    file: `${MACHINE}/transaction/nested-calls.ts`,
    find: '!this.#exists(bound.machine, key))',
    replace: 'false)',
  },
  {
    name: 'creation: a live query misses the creation of its entity',
    test: TEST,
    file: `${MACHINE}/replica/run-query.ts`,
    find: 'live.dependOnEntity(bound.machine.id, key);',
    replace: '',
  },
  {
    name: 'creation: a refusal shows whether an entity exists',
    test: TEST,
    file: `${MACHINE}/features/access/verdict.ts`,
    find: 'if (isEntityMissing(thrown)) return refusal;',
    replace: '',
  },
  {
    name: 'creation: a missing entity pauses a run',
    test: TEST,
    file: `${MACHINE}/supervision/replies.ts`,
    find: 'if (isEntityMissing(thrown)) return true;',
    replace: '',
  },
  {
    name: 'creation: late messages fill the quota of their sender',
    test: TEST,
    file: `${MACHINE}/messages/attempts.ts`,
    find: 'this.#fitsAsLate(letter.message, failure)',
    replace: 'false',
  },
  {
    name: 'creation: one user fills the room for late messages',
    test: 'test/toolkit/state-machine/entities/creation.test.ts',
    file: 'packages/decoraft/src/toolkit/state-machine/messages/message-state.ts',
    find: 'countCall(this.#lateByUser, message, change);',
    replace: '',
  },
  {
    name: 'creation: a snapshot forgets that a message was late',
    test: TEST,
    file: `${MACHINE}/messages/message-state.ts`,
    find: '(isLate ? FLAG.late : 0)',
    replace: '0',
  },
  {
    name: 'creation: a late message is dropped although its command does not allow that',
    focus: 'lateLetters',
    test: TEST,
    file: `${MACHINE}/messages/attempts.ts`,
    find: " && this.#core.dispatcher.resolve('cmd', message).dropIfMissing",
    replace: '',
  },
  {
    name: 'creation: a snapshot forgets the dropped messages',
    test: TEST,
    file: `${MACHINE}/messages/message-state.ts`,
    find: 'for (const [command, count] of this.dropped) head.text(command).u53(count);',
    replace: '',
  },
  {
    name: 'creation: a repair skips the commands that have not found their entity',
    test: 'test/features/repair/candidate.test.ts',
    file: 'packages/decoraft/src/features/repair/candidate.ts',
    find: "  'NotFound',\n  'PermissionDenied',",
    replace: "  'PermissionDenied',",
  },
];
