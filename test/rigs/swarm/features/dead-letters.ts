import { choose, type Stage } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { call, check, type Feature, listReplicas, sum } from '../feature.js';
import { Till } from '../machines/generated/operations.js';

const TILLS = ['t0', 't1', 't2', 't3'];

/** Messages and timers fail, and the operator retries them. Each coin is in a till or in a dead letter. */
export const deadLetters: Feature = {
  name: 'dead-letters',
  needs: ['entities'],
  create: ({ note, random: draw }) => ({
    machines: { tills: () => entities(Till) },
    use: ({ client, random }) => ({
      round() {
        const till = call(client, 'tills', choose(random, TILLS));
        return random() < 0.8
          ? till.run('pay', choose(random, TILLS))
          : till.run('setClosed', random() < 0.5);
      },
    }),
    operate(stage) {
      if (countFailed(stage) > 0) note();
      if (draw() < 0.1) retry(stage);
    },
    async audit(client, stage) {
      const tills = TILLS.map((key) => call(client, 'tills', key));
      const missing = -sum(await Promise.all(tills.map((till) => till.read('count'))));
      const failed = countFailed(stage);
      check(
        missing === failed,
        'dead-letters-stay',
        `${missing} coins are missing, with ${failed} dead letters`,
      );
      await Promise.all(tills.map((till) => till.run('setClosed', false)));
      retry(stage);
      check(failed === 0, 'dead-letters-run', `${failed} dead letters remain after a retry`);
    },
  }),
};

function countFailed(stage: Stage): number {
  return sum(
    listReplicas(stage).map(({ isLeader, replica }) => (isLeader ? replica.messages.status.failed : 0)),
  );
}

/** Only retries coins: any other dead letter is a bug. */
function retry(stage: Stage): void {
  const selection = { state: 'failed', command: 'tills.receive' } as const;
  for (const { groupStatus, id, isLeader, replica } of listReplicas(stage)) {
    if (!isLeader || replica.messages.status.failed === 0) continue;
    const { proposer } = groupStatus.node!;
    stage.operator.request(stage.cluster.node(id)!, 'retry', async () =>
      proposer.proposeOwn({ kind: 'resolve-messages', action: 'retry', selection }),
    );
  }
}
