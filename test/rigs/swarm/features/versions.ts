import type { Stage } from 'decoraft/internal/testing';
import { counterModel, linearizable } from 'decoraft/testing';
import { Counter } from '../counters/generated/operations.js';
import { Counter as WiderCounter } from '../counters/release-2/generated/operations.js';
import { Counter as MigratedCounter } from '../counters/release-3/generated/operations.js';
import { maybeUpgradeNode, upgradeAllNodes } from '../deployments.js';
import { call, check, type Feature, listReplicas } from '../feature.js';

/** A single machine stays linearizable while a rolling deployment migrates its state, or adds a field. */
export const versions: Feature = {
  name: 'versions',
  create({ draws, note, random }) {
    const startMs = draws.number('upgradeAtMs', [1_500, 3_000]);
    const restartShare = draws.number('restartShare', [0.1, 0.4, 1]);
    const Next = draws.number('newField', [0, 0, 1]) ? WiderCounter : MigratedCounter;
    let isPublished = false;
    function publish({ cluster }: Stage): void {
      if (!isPublished) cluster.build = { ...cluster.build, counter: () => new Next() };
      isPublished = true;
    }
    return {
      machines: { counter: () => new Counter() },
      checks: [linearizable(counterModel())],
      use: ({ client, random: draw, record }) => ({
        async round() {
          const counter = call(client, 'counter');
          const value = await (draw() < 0.7
            ? record({ kind: 'increment', by: 1 }, () => counter.run('add', 1))
            : record({ kind: 'read' }, () => counter.read('current')));
          if (isPublished && value !== undefined) note();
        },
      }),
      operate(stage) {
        // The group must have begun with the first version.
        if (stage.world.nowMs < startMs || listCounters(stage).every(({ version }) => !version)) return;
        publish(stage);
        maybeUpgradeNode(stage, random, restartShare);
      },
      finish(stage) {
        publish(stage);
        upgradeAllNodes(stage);
      },
      async audit(client, stage) {
        // Two commands show that the new field keeps its value.
        for (const by of [0, 0]) await call(client, 'counter').run('add', by);
        await call(client, 'counter').read('current');
        for (const { machine, version } of listCounters(stage)) {
          const isUpgraded =
            (machine as WiderCounter).additions > 1 && version === (Next === WiderCounter ? 1 : 2);
          check(isUpgraded, 'deployments-finish', `version ${version} has ${JSON.stringify(machine)}`);
        }
      },
    };
  },
};

function listCounters(stage: Stage) {
  return listReplicas(stage).flatMap(({ machines, versions: active }) => {
    const machine = machines.get('counter');
    return machine ? [{ machine, version: active['counter'] }] : [];
  });
}
