import { machineId, type RollbackRequest } from 'decoraft/internal/protocol';
import { planRollback } from 'decoraft/internal/state-machine';
import { choose, type Stage } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { maybeUpgradeNode, upgradeAllNodes } from '../deployments.js';
import { call, check, createViolation, type Feature, listReplicas, sum } from '../feature.js';
import { requestAtLeaders } from '../links/leaders.js';
import { EuroSaver, EuroVault, LaterVault, Saver, SAVERS, Vault } from '../links/saver.js';

const BOTH = ['savers', 'vaults'];
const SELECTIONS = [BOTH];
const TARGETS = [{}, { to: 1 }, { to: 'newest' }] as const;

/**
 * A release changes a caller and its receiver, and the next one only the receiver. The operator rolls one or both back
 * and forward again. No replica runs releases that do not fit together, and the total of all balances stays 0.
 */
export const linkedRollbacks: Feature = {
  name: 'linked-rollbacks',
  needs: ['entities'],
  excludes: ['splits'],
  create({ count, fail, note, random: draw }) {
    const saved = { begun: 0, acknowledged: 0 };
    let published: typeof Vault = Vault;
    let audited: readonly number[] = [];
    function publish({ cluster }: Stage, type: typeof Vault): void {
      cluster.build = { ...cluster.build, savers: () => entities(EuroSaver), vaults: () => entities(type) };
      published = type;
    }
    function rollBack(stage: Stage, request: RollbackRequest): void {
      requestAtLeaders(stage, 'savers', 'linked rollback', async ({ replica }, { proposer, reads }) => {
        await reads.linearize();
        const planned = planRollback(replica, request);
        const due = planned.filter(({ step }) => step.from !== step.to);
        if (due.length === 0) return;
        if (planned.some(({ step }) => step.refusal)) return count('refused', String(stage.world.nowMs));
        const { index } = await proposer.proposeOwn({
          kind: 'agree-machines',
          onlyFirst: false,
          machines: due.map(({ definition }) => definition),
          replaces: due.map(({ step }) => step.from),
        });
        count(due.length === 1 ? 'alone' : 'together', String(index));
        note();
      });
    }
    return {
      machines: { savers: () => entities(Saver), vaults: () => entities(Vault) },
      use({ client, random }) {
        const live = call(client, 'savers', choose(random, SAVERS)).watch<number[]>('balances');
        live.subscribe(({ value }) => {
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
        for (const [savers, vaults] of releases)
          if ((savers === 1) !== (vaults === 1))
            fail(
              createViolation('links-switch-together', `savers run release ${savers}, but vaults ${vaults}`),
            );
        if (published === Vault) publish(stage, EuroVault);
        const hasSwitched = releases.some(([savers]) => savers === 2);
        if (published === EuroVault && hasSwitched && draw() < 0.2) publish(stage, LaterVault);
        maybeUpgradeNode(stage, draw, 0.5);
        rollBack(stage, { machines: choose(draw, SELECTIONS), ...choose(draw, TARGETS) });
      },
      finish: upgradeAllNodes,
      async audit(client) {
        audited = await call(client, 'savers', SAVERS[0]).read<number[]>('balances');
        check(sum(audited) === 0, 'money-is-conserved', `the savings are ${audited.join()}`);
      },
    };
  },
};

/** Returns the releases of both machines, for each replica that runs them and is between two entries. */
function listReleases(stage: Stage): readonly (readonly number[])[] {
  return listReplicas(stage)
    .filter(({ replica }) => replica.appliedIndex === replica.visibleIndex)
    .map(({ replica }) =>
      BOTH.flatMap((name) => replica.machines.activations.of(machineId(name))?.release ?? []),
    )
    .filter((releases) => releases.length === BOTH.length);
}
