import { machineId } from 'decoraft/internal/protocol';
import type { Stage } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { Inverted } from '../../../state-machine/indexes/scores.js';
import { CorrectedTour } from '../bookings/corrected-tour.js';
import { PoliteBooking } from '../bookings/polite-booking.js';
import { maybeUpgradeNode, upgradeAllNodes } from '../deployments.js';
import { call, check, type Feature, listReplicas, sum } from '../feature.js';
import { MigratedProfile } from '../links/profile.js';
import { MigratedPurse } from '../links/purse.js';
import { type Behaviour, createReleases, Totals } from '../wallets/releases.js';
import { BANK, KEYS, Wallet } from '../wallets/wallet.js';
import { MigratedCrate } from './imports.js';

// prettier-ignore
const HISTORIES: readonly (readonly Behaviour[])[] = [
  [[2, 3]], // a migration
  [[1, 3], [1, 2]], // code alone
  [[1, 3], [1, 2], [1, 3]], // an undo
  [[1, 2], [2, 3], [2, 5]], // a migration between changes of code
  [[2, 3], [2, 2], [3, 2]], // two migrations
];

/** Rolling deployments during the faults. Their releases give other results, and send to a new machine. */
export const upgrades: Feature = {
  name: 'upgrades',
  needs: ['entities'],
  create({ draws, has, note, random }) {
    const startMs = draws.number('upgradeAtMs', [1_500, 3_000]);
    const restartShare = draws.number('restartShare', [0.1, 0.4, 1]);
    // A deployment that overtakes the previous one makes nodes or groups skip a release.
    const overtakeShare = draws.number('overtakeShare', [0.001, 0.1]);
    const pending = createReleases(HISTORIES[draws.number('history', [1, 2, 3, 4, 5]) - 1]!);
    let latest = Wallet;
    const publish = ({ cluster }: Stage): void => {
      const type = (latest = pending.shift()!);
      const changes = { wallets: () => entities(type), [BANK]: () => new type(), totals: () => new Totals() };
      cluster.build = {
        ...cluster.build,
        ...changes,
        ...(has('imports') && { crates: () => entities(MigratedCrate) }),
        ...(has('indexes') && { scores: () => entities(Inverted) }),
        ...(has('transactions') && { purses: () => entities(MigratedPurse) }),
        ...(has('unique-keys') && { profiles: () => entities(MigratedProfile) }),
        ...(has('workflows') && { bookings: () => entities(PoliteBooking) }),
        ...(has('sagas') && { tours: () => entities(CorrectedTour) }),
      };
    };
    return {
      operate(stage) {
        const active = listActive(stage);
        if (stage.world.nowMs < startMs || active.length === 0) return;
        if (pending.length > 0 && (active.includes(latest.name) || random() < overtakeShare)) publish(stage);
        if (stage.cluster.nodes.some(({ build }) => build['totals'])) note();
        maybeUpgradeNode(stage, random, restartShare);
      },
      finish(stage) {
        while (pending.length > 0) publish(stage);
        upgradeAllNodes(stage);
      },
      async audit(client, stage) {
        const senders = [call(client, BANK), ...KEYS.map((key) => call(client, 'wallets', key))];
        const sent = sum(await Promise.all(senders.map((wallet) => wallet.read('countReports'))));
        const received = await call(client, 'totals').read('countReports');
        check(
          sent === received,
          'messages-once-in-order',
          `the new machine has ${received} of ${sent} reports`,
        );
        const other = listActive(stage).find((id) => id !== latest.name);
        check(!other, 'deployments-finish', `a replica runs ${other}, not ${latest.name}`);
      },
    };
  },
};

/** Returns the ID of the code that each replica of the wallets runs. */
const listActive = (stage: Stage): readonly string[] =>
  listReplicas(stage).flatMap(
    ({ replica }) => replica.machines.activations.of(machineId('wallets'))?.code?.id ?? [],
  );
