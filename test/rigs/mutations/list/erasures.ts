import type { Mutation } from '../mutation.js';

const SOURCES = 'packages/decoraft/src';
const test = 'test/features/erasure/erase.slow.test.ts';
const OWNERS = 'test/features/erasure/owners.slow.test.ts';
const TIMERS = 'test/features/erasure/shared-timers.slow.test.ts';

export const ERASURES: readonly Mutation[] = [
  {
    name: 'erasure: an export reveals the secrets in a cycle',
    test: 'test/features/erasure/reports.slow.test.ts',
    file: `${SOURCES}/features/erasure/export.ts`,
    find: 'revealsSecrets ? state',
    replace: 'true ? state',
  },
  {
    name: 'erasure: the rows of an entity stay',
    test,
    file: `${SOURCES}/features/erasure/feature.ts`,
    find: 'tables.destroy({ ...store.machine, key });',
    replace: 'void tables;',
  },
  {
    name: 'erasure: a restore erases the new data of a user who has returned',
    test,
    file: `${SOURCES}/features/erasure/erase-again.ts`,
    find: 'erasures.memory.getTimeMs(fingerprint) < timeMs',
    replace: 'erasures.memory.getTimeMs(fingerprint) <= timeMs',
  },
  {
    name: 'attribution: ownership passes through a shared entity',
    focus: 'owners',
    test: OWNERS,
    file: `${SOURCES}/toolkit/state-machine/timers/attribution.ts`,
    find: 'callOwner === declaredOwner ? callOwner : undefined',
    replace: 'callOwner',
  },
  {
    name: 'attribution: a shared clock keeps its first user',
    test: TIMERS,
    file: `${SOURCES}/toolkit/state-machine/timers/attribution.ts`,
    find: "(isShared && cause === 'timer')",
    replace: "(isShared && cause === 'erasure')",
  },
  {
    name: 'attribution: each shared entity has its own quotas',
    test: TIMERS,
    file: `${SOURCES}/toolkit/state-machine/timers/attribution.ts`,
    find: 'toSharedAccount(principal.id)',
    replace: 'toSharedAccount(requester.formatAddress())',
  },
  {
    name: 'attribution: the first round of a shared clock waits for its user',
    test: TIMERS,
    file: 'packages/decoraft/src/toolkit/state-machine/transaction/requests.ts',
    find: 'shortage ? undefined : payer.id',
    replace: 'undefined',
  },
  {
    name: 'attribution: a step has the rights of its payer',
    test: TIMERS,
    file: `${SOURCES}/toolkit/state-machine/features/access/verdict.ts`,
    find: 'copyPrincipal(rules.principal!)',
    replace: 'rules.principal!',
  },
  {
    name: 'attribution: a message loses its owner between parts',
    test: OWNERS,
    file: `${SOURCES}/features/split/messages.ts`,
    find: '{ ...message, args:',
    replace:
      '{ ...message, principal: message.principal && { ...message.principal, owner: undefined }, args:',
  },
  {
    name: 'erasure: the messages to other users are deleted',
    focus: 'owners',
    test: OWNERS,
    file: `${SOURCES}/features/erasure/feature.ts`,
    find: 'removeLetters(this.#replica, isErased)',
    replace:
      'removeLetters(this.#replica, (letter) => isErased(letter) || createLetterFilters(this.#replica, matcher).isCaused(letter))',
  },
  {
    name: 'erasure: a response to a cleanup causes another cleanup',
    test: OWNERS,
    file: `${SOURCES}/features/erasure/feature.ts`,
    find: 'erasure.skipsCleanup',
    replace: 'false',
  },
  {
    name: 'erasure: a message of a shared entity leaves its receiver private',
    test: OWNERS,
    file: `${SOURCES}/toolkit/state-machine/store/entities/meter.ts`,
    find: 'return isOwnData ?',
    replace: 'return true ?',
  },
  {
    name: 'attribution: starterOnly admits the user who has set a shared timer',
    test: TIMERS,
    file: `${SOURCES}/features/workflows/engine/workflow.ts`,
    find: ' && !journal.principal?.followsSharedTimer',
    replace: '',
  },
];
