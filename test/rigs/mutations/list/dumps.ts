import type { Mutation } from '../mutation.js';

const SOURCE = 'packages/decoraft/src';
const COMMANDS = 'test/replay/dump/commands.slow.test.ts';

export const DUMPS: readonly Mutation[] = [
  {
    name: 'import: fields are overwritten without a request',
    file: `${SOURCE}/state-machine/features/operator/imports.ts`,
    find: 'hasData && !overwrites',
    replace: 'hasData && !overwrites && !fields',
    test: COMMANDS,
    title: 'imports CSV',
  },
  {
    name: 'import: rows are overwritten without a request',
    file: `${SOURCE}/state-machine/features/operator/imports.ts`,
    find: 'exists && !overwrites',
    replace: 'exists && !overwrites && !rows',
    test: 'test/rigs/swarm/seeds.slow.test.ts',
    title: 'imports overwrite only on request',
  },
  {
    name: 'import: a repeated row counts as a conflict',
    file: `${SOURCE}/state-machine/features/operator/imports.ts`,
    find: 'table.get(key), value)',
    replace: 'table.get(key), [value])',
    test: 'test/rigs/swarm/seeds.slow.test.ts',
    title: 'imports overwrite only on request',
  },
  {
    name: 'import: a user needs no role',
    file: `${SOURCE}/state-machine/features/operator/intervention.ts`,
    find: '[ADMIN_ROLE]',
    replace: "[ADMIN_ROLE, '*']",
    test: COMMANDS,
    title: 'refuses the token',
  },
  {
    name: 'import: a node stores a value of the wrong type',
    file: `${SOURCE}/state-machine/features/operator/imports.ts`,
    find: 'checkImportedData(state, data);',
    replace: 'void state;',
    test: 'test/semantics/semantics.test.ts',
    title: 'to the known hash',
  },
  {
    name: 'import: the mask of a secret becomes its text',
    file: `${SOURCE}/replay/dump/values.ts`,
    find: 'text === SECRET_MASK',
    replace: 'text === SECRET_MASK && !text',
    test: COMMANDS,
    title: 'brings random values',
  },
  {
    name: 'dump: secrets are revealed without a request',
    file: `${SOURCE}/replay/dump/values.ts`,
    find: '= revealsSecrets;',
    replace: '= revealsSecrets || true;',
    test: COMMANDS,
    title: 'brings random values',
  },
  {
    name: 'dump: an older backup shows erased data',
    file: `${SOURCE}/replay/dump/cluster-copy.ts`,
    find: '...laterErasures,',
    replace: '...laterErasures.slice(0, 0),',
    test: COMMANDS,
    title: 'keeps an erased one out',
  },
];
