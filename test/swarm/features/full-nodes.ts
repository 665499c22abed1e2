import { cmd, StateMachine } from 'decoraft';
import { hasCode } from 'decoraft/internal/base';
import { defineOperations } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { call, createViolation, type Feature, listReplicas } from '../feature.js';

const MAX_SNAPSHOT_BYTES = 400_000;
/** Together, the pages have the 80 % of that at which a node is full. */
const PAGES = ['a', 'b', 'c', 'd'];
const PAGE_BYTES = 80_000;

class Page extends StateMachine {
  text = '';

  @cmd write(text: string): void {
    this.text = text;
  }
}

defineOperations(Page, '\nmachine Page\ncmd write(text: string): void\n');

/** One client keeps the nodes full for most of the time. Splits, drains and deletions must still run. */
export const fullNodes: Feature = {
  name: 'full-nodes',
  needs: ['entities'],
  create({ fail, note }) {
    const refuse = (what: string): void =>
      fail(createViolation('remedies-run', `a full node refused ${what}`));
    return {
      machines: { pages: () => entities(Page) },
      settings: { maxSnapshotBytes: MAX_SNAPSHOT_BYTES },
      use({ client, name, random }) {
        let isFilled = false;
        async function write(bytes: number): Promise<void> {
          await Promise.all(PAGES.map((key) => call(client, 'pages', key).run('write', 'x'.repeat(bytes))));
          isFilled = bytes > 0;
        }
        const clear = () =>
          write(0).catch((thrown: unknown) => {
            if (hasCode(thrown, 'NoSpace')) refuse('to clear a page');
            throw thrown;
          });
        return {
          async round() {
            if (name !== 'client-3') return;
            if (!isFilled) await write(PAGE_BYTES);
            else if (random() < 0.05) await clear();
          },
          stop: clear,
        };
      },
      operate(stage) {
        const waits = listReplicas(stage).flatMap(({ waiting }) => waiting);
        if (waits.some(({ what }) => what === 'space for more data')) note();
      },
      observe({ detail, kind }) {
        if (kind === 'refused' && String(detail).endsWith('NoSpace')) refuse(String(detail));
      },
    };
  },
};
