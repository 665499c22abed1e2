import type { StateMachine } from 'decoraft';
import { machineId, type RollbackRequest } from 'decoraft/internal/protocol';
import { planRollback } from 'decoraft/internal/state-machine';
import { choose, type Stage } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { getCode, maybeUpgradeNode, upgradeAllNodes } from '../deployments.js';
import { call, check, createViolation, type Feature, follow, listReplicas, sum } from '../feature.js';
import { requestAtLeaders } from '../links/leaders.js';
import * as thrift1 from '../thrift/generated/operations.js';
import * as thrift2 from '../thrift/release-2/generated/operations.js';
import * as thrift3 from '../thrift/release-3/generated/operations.js';
import * as thrift4 from '../thrift/release-4/generated/operations.js';
import { SAVERS } from '../thrift/saver.machine.js';

const BUILDS = [thrift1, thrift2, thrift3, thrift4];
const MACHINES = ['savers', 'vaults', 'branch'];
const TARGETS = [{}, { to: 1 }, { to: 'newest' }] as const;

/**
 * A release changes a caller and its receiver, the next one has a migration that fails, and the last repairs that. The
 * operator rolls the application back and forward. No replica runs two releases, and the total of all balances stays 0.
 */
export const linkedRollbacks: Feature = {
  name: 'linked-rollbacks',
  needs: ['entities'],
  excludes: ['splits'],
  create({ count, fail, note, random: draw }) {
    const saved = { begun: 0, acknowledged: 0 };
    let published = 1;
    let audited: readonly number[] = [];
    function publishNext({ cluster }: Stage): void {
      published += 1;
      cluster.build = { ...cluster.build, ...createBuild(published) };
    }
    function rollBack(stage: Stage, request: RollbackRequest): void {
      requestAtLeaders(stage, 'savers', 'linked rollback', async ({ replica }, { proposer, reads }) => {
        await reads.linearize();
        const { definitions, step } = planRollback(replica, request)[0]!;
        if (step.refusal) return count('refused', String(stage.world.nowMs));
        if (step.from === step.to) return;
        const { index } = await proposer.proposeOwn({
          kind: 'agree-machines',
          onlyFirst: false,
          machines: definitions,
          replaces: definitions.map(() => step.from),
        });
        count('together', String(index));
        note();
      });
    }
    return {
      machines: createBuild(1),
      use({ client, random }) {
        const live = call(client, 'savers', choose(random, SAVERS)).watch<number[]>('balances');
        follow(live, fail, ({ value }) => {
          if (value && sum(value) !== 0)
            fail(createViolation('totals-never-move', `a live query shows the savings ${value.join()}`));
        });
        return {
          async round() {
            saved.begun += 100;
            await call(client, 'savers', choose(random, SAVERS)).run('save');
            saved.acknowledged += 100;
          },
          verify() {
            const [cents = 0] = audited;
            const isPossible = cents >= saved.acknowledged && cents <= saved.begun;
            check(isPossible, 'rollbacks-lose-nothing', `the vault has ${cents} of ${JSON.stringify(saved)}`);
            const shown = live.current?.join();
            check(
              shown === audited.join(),
              'live-queries-converge',
              `a live join has ${shown}, not ${audited.join()}`,
            );
          },
        };
      },
      operate(stage) {
        const releases = listReleases(stage);
        if (releases.length === 0) return;
        for (const own of releases)
          if (new Set(own).size > 1)
            fail(
              createViolation('links-switch-together', `${MACHINES.join()} run the releases ${own.join()}`),
            );
        const hasSwitched = releases.some(([savers]) => savers === published);
        const hasFailed =
          published === 3 &&
          listReplicas(stage).some(({ replica }) =>
            replica.upgrades.listReleases().some(({ failure }) => failure?.machine === 'branch'),
          );
        if (hasFailed) count('failed-migration', 'branch');
        const mayContinue = published < BUILDS.length && (hasSwitched || hasFailed);
        if (published === 1 || (mayContinue && draw() < 0.3)) publishNext(stage);
        maybeUpgradeNode(stage, draw, 0.5);
        rollBack(stage, { application: getCode(thrift1.Saver).application, ...choose(draw, TARGETS) });
      },
      finish: upgradeAllNodes,
      async audit(client) {
        audited = await call(client, 'savers', SAVERS[0]).read<number[]>('balances');
        check(sum(audited) === 0, 'money-is-conserved', `the savings are ${audited.join()}`);
      },
    };
  },
};

function createBuild(release: number) {
  const { Branch, Saver, Vault } = BUILDS[release - 1]!;
  return {
    savers: () => entities<StateMachine>(Saver),
    vaults: () => entities<StateMachine>(Vault),
    branch: () => new Branch(),
  };
}

/** Returns the releases of the machines, for each replica that runs them. */
function listReleases(stage: Stage): readonly (readonly number[])[] {
  return listReplicas(stage)
    .map(({ replica }) =>
      MACHINES.flatMap((name) => replica.machines.activations.of(machineId(name))?.release ?? []),
    )
    .filter((releases) => releases.length === MACHINES.length);
}
