import type { Mutation } from '../mutation.js';

const SOURCE = 'packages/decoraft/src/features/repair';
const test = 'test/features/repair/linked-keys.test.ts';

/** Repairs of the keys that transactions have changed together. */
export const LINKED_REPAIRS: readonly Mutation[] = [
  {
    name: 'linked repairs: the candidate reads entities that it has not copied',
    test,
    file: `${SOURCE}/candidate.ts`,
    find: 'if (!this.#find(address)) this.#copy(actual, address, true);',
    replace: 'void address;',
  },
  {
    name: 'linked repairs: the calls of the candidate link no keys',
    focus: 'repairs',
    test,
    file: `${SOURCE}/candidate.ts`,
    find: 'this.#link(tracked.part, tracked, ownEffects);',
    replace: '',
  },
  {
    name: 'linked repairs: the calls of the cluster link no keys',
    test,
    file: `${SOURCE}/candidate.ts`,
    find: 'this.#link(tracked.part, tracked, effects);',
    replace: '',
  },
  {
    name: 'linked repairs: a plan has only the selected keys',
    test,
    file: `${SOURCE}/candidate.ts`,
    find: 'this.#links.expand(wanted)',
    replace: 'wanted',
  },
  {
    name: 'linked repairs: a return to a moment undoes half of a transfer',
    test,
    file: `${SOURCE}/candidate.ts`,
    find: 'tracked.gap ?? this.#findUnselectedLinks(linked)',
    replace: 'tracked.gap',
  },
  {
    name: 'linked repairs: an earlier repair hides half of a transfer',
    test,
    file: `${SOURCE}/candidate.ts`,
    find: 'if (!keepsCopy) this.#doubtLinkedKeys(actual, tracked);',
    replace: '',
  },
  {
    name: 'linked repairs: a changed key does not stop the others',
    focus: 'repairs',
    test,
    file: `${SOURCE}/feature.ts`,
    find: 'if (!this.#isCurrent(repair)) return this.#toResult(false);',
    replace: 'if (!this.#isCurrent(repair)) continue;',
  },
  {
    name: 'linked repairs: a unique key gets a second holder',
    focus: 'repairs',
    test,
    file: `${SOURCE}/feature.ts`,
    find: 'trial.assertUnique();',
    replace: '',
  },
  {
    name: 'linked repairs: the command line sends each key alone',
    test: 'test/features/repair/group-repair.test.ts',
    file: 'packages/cli/src/history/repair/plan.ts',
    find: 'victim.linkedSet ?? victim',
    replace: 'victim',
  },
];
