import type { Mutation } from '../mutation.js';

const SOURCES = 'packages/decoraft/src';

/** Changes that are consistent within one build. Only the data or the programs of a released version show them. */
export const COMPATIBILITY: readonly Mutation[] = [
  {
    name: "compatibility: a property of a repair's entry has another name",
    test: 'test/compatibility/recordings.process.test.ts',
    title: 'replays the log',
    file: `${SOURCES}/features/repair/repair.service.ts`,
    find: '({ ...repair, seenHash: undefined })',
    replace: '({ ...repair, seenHash: undefined, changedAt: undefined, lastChange: repair.changedAt })',
    also: {
      file: `${SOURCES}/features/repair/feature.ts`,
      find: 'if (header.changedAt !== repair.changedAt) return false;',
      replace: 'if (header.changedAt !== repair.lastChange) return false;',
    },
  },
  {
    name: 'compatibility: tokens have another key',
    test: 'test/compatibility/recordings.process.test.ts',
    title: 'has a data directory that opens',
    file: `${SOURCES}/toolkit/rpc/security/keys.ts`,
    find: "derive('tokens 1')",
    replace: "derive('access tokens 1')",
  },
  {
    name: 'compatibility: the page of an index has another shape on the wire',
    test: 'test/compatibility/rolling-upgrade.process.test.ts',
    title: 'reads pages of indexes',
    file: `${SOURCES}/toolkit/state-machine/store/indexes/open-index.ts`,
    find: 'return [position, decodeText(position.slice(keyEnd)), key, value];',
    replace: 'return [position, key, decodeText(position.slice(keyEnd)), value];',
    also: {
      file: `${SOURCES}/toolkit/protocol/indexes.ts`,
      find: '[, entity, key, value]: PartItem',
      replace: '[, key, entity, value]: PartItem',
    },
  },
];
