import type { Mutation } from '../mutation.js';

const SOURCES = 'packages/decoraft/src/toolkit/state-machine';
const test = 'test/semantics/switch.test.ts';

export const SEMANTICS: readonly Mutation[] = [
  {
    name: 'semantics: the version is ignored',
    test,
    file: `${SOURCES}/semantics/versions.ts`,
    find: '  return semantics;',
    replace: '  return getNewestSemantics();',
  },
  {
    name: 'semantics: a switch keeps the old rules',
    test,
    file: `${SOURCES}/machines/machine-versions.ts`,
    find: 'getSemantics(this.semanticsVersion ?? FIRST_SEMANTICS.version)',
    replace: 'getSemantics(FIRST_SEMANTICS.version)',
  },
  {
    name: 'formats: a directory of an older format is locked before its refusal',
    test: 'test/semantics/older-format.test.ts',
    file: 'packages/decoraft/src/toolkit/storage/durable-storage.ts',
    find: 'if (isNative) await assertKnownFormat(directory, disk);',
    replace: '',
  },
];
