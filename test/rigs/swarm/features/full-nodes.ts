import type { Cluster } from 'decoraft/client';
import { hasCode } from 'decoraft/internal/base';
import { entities } from 'decoraft/server';
import { call, createViolation, type Feature, listReplicas } from '../feature.js';
import { Page } from '../machines/generated/operations.js';

/** The other features keep up to 300 KB. That must stay far from the warning, at which the work of users waits. */
const MAX_SNAPSHOT_BYTES = 1_000_000;
/** Together, the pages have the 80 % of that at which a node is full. */
const PAGES = ['a', 'b', 'c', 'd'];
const PAGE_BYTES = 200_000;
/** The pages are filled for the second half of each period. */
const PERIOD_MS = 5_000;

async function write(client: Cluster, text: string): Promise<void> {
  await Promise.all(PAGES.map((key) => call(client, 'pages', key).run('write', text)));
}

/** The nodes are full at times. Splits, drains and deletions must still run. */
export const fullNodes: Feature = {
  name: 'full-nodes',
  needs: ['entities'],
  create({ draws, fail, note }) {
    const refuse = (what: string): void =>
      fail(createViolation('remedies-run', `a full node refused ${what}`));
    const clear = (client: Cluster) =>
      write(client, '').catch((thrown: unknown) => {
        if (hasCode(thrown, 'NoSpace')) refuse('to clear a page');
        throw thrown;
      });
    let isFilled = false;
    const hasLowDisks = draws.sometimes('lowDisks', 0.5);
    return {
      machines: { pages: () => entities(Page) },
      settings: { maxSnapshotBytes: MAX_SNAPSHOT_BYTES },
      use: ({ client }) => ({
        async round() {
          const mustFill = performance.now() % PERIOD_MS > PERIOD_MS / 2;
          if (mustFill === isFilled) return;
          isFilled = mustFill;
          await (mustFill ? write(client, 'x'.repeat(PAGE_BYTES)) : clear(client));
        },
        stop: () => clear(client),
      }),
      finish({ cluster }) {
        for (const { disk } of cluster.nodes) disk.setLowOnSpace(false);
      },
      operate(stage) {
        // In the second quarter of each period, another node is low on disk space.
        const { nodes } = stage.cluster;
        const quarter = Math.floor((4 * stage.world.nowMs) / PERIOD_MS);
        const low = hasLowDisks && quarter % 4 === 1 ? Math.floor(quarter / 4) % nodes.length : -1;
        for (const [at, { disk }] of nodes.entries()) disk.setLowOnSpace(at === low);
        const waits = listReplicas(stage).flatMap(({ waiting }) => waiting);
        if (waits.some(({ what }) => what === 'space for more data')) note();
      },
      observe({ detail, kind }) {
        if (kind === 'refused' && String(detail).endsWith('NoSpace')) refuse(String(detail));
      },
    };
  },
};
