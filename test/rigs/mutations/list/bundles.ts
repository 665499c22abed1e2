import type { Mutation } from '../mutation.js';

const test = 'test/project/same-code.slow.test.ts';

/** The choice of the code that runs. */
export const BUNDLES: readonly Mutation[] = [
  {
    name: 'bundles: unreleased code runs from its source',
    file: 'packages/decoraft/src/toolkit/project/bundles.ts',
    find: 'return bundled;',
    replace: 'return isReleased ? bundled : undefined;',
    test,
    title: 'the same libraries and limits',
  },
  {
    name: 'bundles: a release runs the entries of another with the same commands',
    file: 'packages/decoraft/src/toolkit/protocol/fingerprint.ts',
    find: 'older[part] !== newer[part]',
    replace: 'part !== BUNDLE_PART && older[part] !== newer[part]',
    test: 'test/toolkit/state-machine/upgrades/rollback.slow.test.ts',
    title: 'whose other code differs',
  },
  {
    name: 'bundles: a migration changes an indexed object in place, and the index stays',
    file: 'codegen/src/releases/index-parts.ts',
    find: ' || mayChangeInPlace(name)',
    replace: '',
    test: 'codegen/test/indexes.test.ts',
    title: 'may change its entries',
  },
  {
    name: 'bundles: the repair of a migration keeps the indexes',
    file: 'codegen/src/releases/index-parts.ts',
    find: 'migrations.slice(0, last + 1)',
    replace: 'migrations.slice(0, 0)',
    test: 'codegen/test/indexes.test.ts',
    title: 'again after a repair',
  },
  {
    name: 'bundles: the setup of a library needs no release',
    file: 'codegen/src/read/fingerprint/fingerprint-reader.ts',
    find: '...others.map(({ hash }) => hash), ',
    replace: '',
    test: 'codegen/test/fingerprint.test.ts',
    title: 'code that loads anywhere',
  },
  {
    name: 'bundles: an index ignores the setup of its library',
    file: 'codegen/src/read/fingerprint/graph.ts',
    find: '[EVERYTHING, ...variables, ...libraries]',
    replace: '[EVERYTHING, ...variables]',
    test: 'codegen/test/fingerprint.test.ts',
    title: 'code that loads anywhere',
  },
  {
    name: 'bundles: a save keeps the fingerprint of a class whose helper has changed',
    file: 'codegen/src/read/class-cache.ts',
    find: ' || path in model.code.sources',
    replace: '',
    test: 'codegen/test/incremental.slow.test.ts',
    title: 'after each edit',
  },
  {
    name: 'generator: a changed declaration file is still shared',
    file: 'codegen/src/shared-declarations.ts',
    find: ' && parsed.changeTime === changeTime',
    replace: '',
    test: 'codegen/test/shared-declarations.test.ts',
  },
  {
    name: 'bundles: a new query does not start the switch',
    file: 'packages/decoraft/src/toolkit/host/duties/machine-versions.ts',
    find: 'if (!needsSwitch || machines.activations.isHeld)',
    replace: 'if (true)',
    test,
    title: 'a new query works as soon as',
  },
];
