import { entities } from 'decoraft/server';
import { call, check, type Feature } from '../feature.js';
import { Page } from '../machines/generated/operations.js';

const MARKER = 'a deleted note';

/**
 * The nodes purge their files every few seconds. After the faults, no disk has the text of a deleted note.
 */
export const history: Feature = {
  name: 'history',
  needs: ['entities'],
  create({ draws, note }) {
    /** The texts whose writing and deletion were both acknowledged. */
    const deleted: string[] = [];
    let count = 0;
    let purgedIndex = 0;
    return {
      machines: { 'old-notes': () => entities(Page) },
      settings: { maxHistoryMs: draws.number('maxHistoryMs', [2_000, 6_000]) },
      use: ({ client, random }) => ({
        async round() {
          if (random() > 0.2) return;
          count += 1;
          const text = `${MARKER} ${count}.`;
          const entity = call(client, 'old-notes', `note-${count}`);
          await entity.run('write', text);
          await entity.run('write', '');
          deleted.push(text);
        },
      }),
      operate({ cluster }) {
        const indexes = cluster.nodes.map(({ raft }) => raft?.groupStatus.log?.history?.lastPurge.index ?? 0);
        if (Math.max(...indexes) > purgedIndex) note();
        purgedIndex = Math.max(purgedIndex, ...indexes);
      },
      // The backup may be from before a deletion.
      restored: async () => void deleted.splice(0),
      async audit(_, { cluster }) {
        for (const { disk, id, raft } of cluster.nodes) {
          // The operator who repairs a disk puts old files back.
          if (!raft?.groupStatus.servingNode || disk.wasDamaged || disk.search(MARKER).length === 0) continue;
          for (const text of deleted.toReversed()) {
            const paths = disk.search(text);
            check(paths.length === 0, 'history-expires', `${id} has "${text}" in ${paths.join(', ')}`);
          }
        }
      },
    };
  },
};
