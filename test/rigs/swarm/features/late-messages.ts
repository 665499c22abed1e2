import { isEntityMissing } from 'decoraft/internal/protocol';
import { choose, type Stage } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { call, check, type Feature, listReplicas, sum } from '../feature.js';
import { requestAtLeaders } from '../links/leaders.js';
import { Postbox, PostOffice } from '../machines/generated/operations.js';
import type { Mail } from '../machines/postbox.machine.js';

const KEYS = ['p0', 'p1', 'p2', 'p3'];

/**
 * Clients delete and create postboxes, while mail is on its way there. Each flyer is delivered once or counted as
 * dropped. Each parcel is delivered once, if necessary by a retry of its dead letter.
 */
export const lateMessages: Feature = {
  name: 'late-messages',
  needs: ['entities'],
  create: ({ count, note, random: draw }) => ({
    machines: { postboxes: () => entities(Postbox), 'post-offices': () => entities(PostOffice) },
    use: ({ client, random }) => ({
      async round() {
        const key = choose(random, KEYS);
        const action = choose(random, ['flyer', 'flyer', 'flyer', 'parcel', 'open', 'close'] as const);
        if (action === 'open' || action === 'close')
          return call(client, 'postboxes', key).run<void>(action).catch(ignoreMissing);
        await call(client, 'post-offices', choose(random, KEYS)).run('post', action, key);
        note();
      },
    }),
    operate(stage) {
      if (countDropped(stage) > 0) count('dropped', '');
      if (listFailed(stage, 'postboxes.parcel').length > 0) count('kept', '');
      if (draw() < 0.1) retryParcels(stage);
    },
    async audit(client, stage) {
      await Promise.all(KEYS.map((key) => call(client, 'postboxes', key).run('open')));
      retryParcels(stage);
      const countUnconfirmed = async (mail: Mail): Promise<number> =>
        sum(
          await Promise.all(
            KEYS.map((key) => call(client, 'post-offices', key).read('countUnconfirmed', mail)),
          ),
        );
      const parcels = await countUnconfirmed('parcel');
      check(parcels === 0, 'late-messages-stay', `${parcels} parcels are missing`);
      const flyers = await countUnconfirmed('flyer');
      const dropped = countDropped(stage);
      check(
        flyers === dropped,
        'dropped-messages-are-counted',
        `${flyers} flyers are missing, and ${dropped} dropped`,
      );
    },
  }),
};

function ignoreMissing(thrown: unknown): void {
  if (!isEntityMissing(thrown)) throw thrown;
}

const listLeaders = (stage: Stage) => listReplicas(stage).filter(({ isLeader }) => isLeader);

const listFailed = (stage: Stage, command: string) =>
  listLeaders(stage).flatMap(({ replica }) => replica.messages.list({ state: 'failed', command }).records);

function countDropped(stage: Stage): number {
  const lists = listLeaders(stage).map(({ replica }) =>
    replica.messages.list({ state: 'failed', command: 'postboxes' }),
  );
  return sum(lists.flatMap(({ dropped = [] }) => dropped.map(({ count }) => count)));
}

function retryParcels(stage: Stage): void {
  const selection = { state: 'failed', command: 'postboxes.parcel' } as const;
  if (listFailed(stage, selection.command).length === 0) return;
  requestAtLeaders(stage, 'postboxes', 'retry', (_, { proposer }) =>
    proposer.proposeOwn({ kind: 'resolve-messages', action: 'retry', selection }),
  );
}
