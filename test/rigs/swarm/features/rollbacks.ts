import type { StateMachine } from 'decoraft';
import { Split } from 'decoraft/internal/features/split';
import { machineId, type RollbackStep } from 'decoraft/internal/protocol';
import { planRollback } from 'decoraft/internal/state-machine';
import { choose, type Stage } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { maybeUpgradeNode, upgradeAllNodes } from '../deployments.js';
import { call, check, type Feature, listReplicas, sum } from '../feature.js';
import { Register } from '../registers/generated/operations.js';
import { Register as TippedRegister } from '../registers/release-2/generated/operations.js';
import { Register as ChangedRegister } from '../registers/release-3/generated/operations.js';

const MACHINE = 'registers';
const KEYS = ['c0', 'c1', 'c2', 'c3'];

/** A release adds a field. The operator rolls it back and forward again, and no sale is lost or counted twice. */
export const rollbacks: Feature = {
  name: 'rollbacks',
  needs: ['entities'],
  create({ draws, note, random: draw }) {
    const Next = draws.number('onlyAdds', [0, 1]) ? TippedRegister : ChangedRegister;
    const sales = { begun: 0, acknowledged: 0 };
    let isPublished = false;
    function publish({ cluster }: Stage): void {
      if (!isPublished) cluster.build = { ...cluster.build, [MACHINE]: () => entities<StateMachine>(Next) };
      isPublished = true;
    }
    return {
      machines: { [MACHINE]: () => entities(Register) },
      use: ({ client, random }) => ({
        async round() {
          sales.begun += 1;
          await call(client, MACHINE, choose(random, KEYS)).run('sell');
          sales.acknowledged += 1;
        },
        async verify() {
          const stored = sum(
            await Promise.all(KEYS.map((key) => call(client, MACHINE, key).read('countSales'))),
          );
          const isPossible = stored >= sales.acknowledged && stored <= sales.begun;
          check(
            isPossible,
            'rollbacks-lose-nothing',
            `${stored} sales are stored of ${JSON.stringify(sales)}`,
          );
        },
      }),
      operate(stage) {
        const active = listActive(stage, MACHINE);
        if (active.length === 0) return;
        publish(stage);
        maybeUpgradeNode(stage, draw, 0.5);
        if (active.some(({ rollback }) => rollback)) note();
        if (draw() < 0.3) switchRelease(stage, MACHINE, draw() < 0.5 ? 'newest' : undefined);
      },
      finish(stage) {
        publish(stage);
        upgradeAllNodes(stage);
      },
      async audit(_client, stage) {
        const kinds = new Set(listActive(stage, MACHINE).map((definition) => JSON.stringify(definition)));
        check(
          kinds.size === 1,
          'parts-follow-rollbacks',
          `the replicas run ${kinds.size} different releases`,
        );
      },
    };
  },
};

/** Returns the active definition of a machine at each replica that has one. */
export function listActive(stage: Stage, machine: string) {
  return listReplicas(stage).flatMap(
    ({ replica }) => replica.machines.activations.of(machineId(machine))?.activated ?? [],
  );
}

/** Rolls a machine back to its previous release, or forward to the newest. Returns the step, if there is one. */
export function switchRelease(
  stage: Stage,
  machine: string,
  to: 'newest' | undefined,
): RollbackStep | undefined {
  let requested: RollbackStep | undefined;
  for (const { groupStatus, id, isLeader, replica } of listReplicas(stage)) {
    if (!isLeader || replica.get(Split).isChild || !replica.machines.activations.of(machineId(machine)))
      continue;
    const { application, release } = replica.machines.activations.of(machineId(machine))!;
    const { definitions, step } = planRollback(replica, { application, to })[0]!;
    if (step.from === step.to) continue;
    requested = step;
    const { proposer } = groupStatus.node!;
    stage.operator.request(stage.cluster.node(id)!, 'rollback', async () =>
      proposer.proposeOwn({
        kind: 'agree-machines',
        onlyFirst: false,
        machines: definitions,
        replaces: definitions.map(() => release),
      }),
    );
  }
  return requested;
}
