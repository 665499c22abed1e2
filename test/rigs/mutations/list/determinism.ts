import type { Mutation } from '../mutation.js';

const MACHINE = 'packages/decoraft/src/toolkit/state-machine';
const COUNTERS = 'test/project/counters.slow.test.ts';
const WITHOUT_CLOCK = 'test/project/without-clock.slow.test.ts';

/** Determinism of replicas: C46 to C50. */
export const DETERMINISM: readonly Mutation[] = [
  {
    name: 'each replica seeds the random numbers of a command itself',
    test: 'packages/decoraft/test/toolkit/state-machine/context.test.ts',
    point: 'C48',
    focus: 'common',
    file: 'packages/decoraft/src/toolkit/state-machine/transaction/command.ts',
    find: 'createRandom(command.seed, index, ordinal)',
    replace: 'createRandom(command.seed, Math.floor(Math.random() * 1e9), ordinal)',
  },
  {
    name: 'the fingerprint is ignored',
    test: 'test/toolkit/state-machine/upgrades/releases.test.ts',
    file: 'packages/decoraft/src/toolkit/state-machine/machines/mismatches.ts',
    find: ' && findChangedParts(code?.fingerprint, own.code?.fingerprint).length === 0;',
    replace: ';',
  },
  {
    name: 'old entries run through the newest release',
    focus: 'releases',
    file: 'packages/decoraft/src/toolkit/state-machine/machines/versioned-machine.ts',
    find: 'recorded && this.#findClass(recorded.id, recorded.release);',
    replace: 'this.newest.instance.constructor;',
    also: {
      file: 'packages/decoraft/src/toolkit/state-machine/machines/mismatches.ts',
      find: ' && findChangedParts(code?.fingerprint, own.code?.fingerprint).length === 0;',
      replace: ';',
    },
  },
  {
    name: 'a command reads the local clock of its replica',
    test: 'packages/decoraft/test/toolkit/state-machine/context.test.ts',
    point: 'C48',
    focus: 'common',
    file: 'packages/decoraft/src/toolkit/state-machine/transaction/command.ts',
    find: 'ordinal, term, time, session, principal, random',
    replace: 'ordinal, term, time: time && Date.now(), session, principal, random',
  },
  {
    name: 'counters: the second run gets fresh modules',
    test: COUNTERS,
    file: `${MACHINE}/realm/second-run.ts`,
    find: 'lent?.realm === realm ?',
    replace: 'lent?.realm !== realm ?',
  },
  {
    name: 'counters: a package that has drawn stays loaded for the second run',
    test: COUNTERS,
    file: `${MACHINE}/modules/scope.ts`,
    find: 'if (!random.has(statement))',
    replace: 'if (random)',
  },
  {
    name: 'probes: code without a clock keeps the result of 1970',
    test: WITHOUT_CLOCK,
    file: `${MACHINE}/realm/probes.ts`,
    find: '    this.hasReadClock = true;\n',
    replace: '',
  },
  {
    name: 'probes: the clock does not visit the dates of the code',
    test: WITHOUT_CLOCK,
    file: `${MACHINE}/realm/probes.ts`,
    find: 'MAX_PROBED_DATES = 3',
    replace: 'MAX_PROBED_DATES = 0',
  },
  {
    name: 'an entry is applied twice after a restart',
    test: 'packages/decoraft/test/toolkit/state-machine/replica-snapshot.slow.test.ts',
    point: 'C46',
    focus: 'snapshots',
    file: 'packages/decoraft/src/toolkit/state-machine/replica/save-restore.ts',
    find: 'state.appliedIndex = index;',
    replace: 'state.appliedIndex = Math.max(0, index - 1);',
  },
  {
    name: 'a release uses the time zone of its process',
    test: 'test/project/realm.slow.test.ts',
    file: 'packages/decoraft/src/toolkit/state-machine/realm/prototypes.ts',
    find: '    [NativeDate.prototype, createUtcMethods()],\n',
    replace: '',
  },
  {
    name: 'the program keeps the methods of a release',
    test: 'test/project/realm.slow.test.ts',
    file: 'packages/decoraft/src/toolkit/state-machine/realm/realm.ts',
    find: '    else restoreProcess();\n',
    replace: '',
  },
  {
    name: 'a library stays loaded between calls',
    test: 'test/project/libraries.slow.test.ts',
    file: 'packages/decoraft/src/toolkit/state-machine/modules/program.ts',
    find: "call: ['call', 'input'],",
    replace: "call: ['call'],",
  },
];
