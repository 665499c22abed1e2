import type { StateMachine } from 'decoraft';
import { machineId } from 'decoraft/internal/protocol';
import type { Stage } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import * as bookings from '../bookings/release-2/generated/operations.js';
import * as catalog from '../catalog/release-2/generated/operations.js';
import { getCode, maybeUpgradeNode, upgradeAllNodes } from '../deployments.js';
import { call, check, type Feature, listReplicas, sum } from '../feature.js';
import * as links from '../links/release-2/generated/operations.js';
import { Wallet } from '../wallets/generated/operations.js';
import * as wallets2 from '../wallets/release-2/generated/operations.js';
import * as wallets3 from '../wallets/release-3/generated/operations.js';
import * as wallets4 from '../wallets/release-4/generated/operations.js';
import * as wallets5 from '../wallets/release-5/generated/operations.js';
import * as wallets6 from '../wallets/release-6/generated/operations.js';
import * as wallets7 from '../wallets/release-7/generated/operations.js';
import { BANK, KEYS } from '../wallets/wallet.machine.js';

/** The builds that a seed deploys. The files `wallets/release-N.diff` have their changes. */
const HISTORIES = [
  [wallets5], // a migration
  [wallets2, wallets3], // code alone
  [wallets2, wallets3, wallets4], // an undo
  [wallets3, wallets5, wallets6], // a migration between changes of code
  [wallets5, wallets6, wallets7], // two migrations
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
    const pending = [...HISTORIES[draws.number('history', [1, 2, 3, 4, 5]) - 1]!];
    let latestId = getCode(Wallet).id;
    const publish = ({ cluster }: Stage): void => {
      const { Totals, Wallet: Next } = pending.shift()!;
      latestId = getCode(Next).id;
      const changes = {
        wallets: () => entities<StateMachine>(Next),
        [BANK]: () => new Next(),
        totals: () => new Totals(),
      };
      cluster.build = {
        ...cluster.build,
        ...changes,
        ...(has('imports') && { crates: () => entities(catalog.Crate) }),
        ...(has('indexes') && { scores: () => entities(catalog.Score) }),
        ...(has('transactions') && { purses: () => entities(links.Purse) }),
        ...(has('unique-keys') && { profiles: () => entities(links.Profile) }),
        ...(has('workflows') && {
          bookings: () => entities(bookings.Booking),
          venues: () => entities(bookings.Venue),
        }),
        ...(has('sagas') && {
          tours: () => entities(bookings.Tour),
          legs: () => entities(bookings.Leg),
          'tour-venues': () => entities(bookings.Venue),
        }),
      };
    };
    return {
      operate(stage) {
        const active = listActive(stage);
        if (stage.world.nowMs < startMs || active.length === 0) return;
        if (pending.length > 0 && (active.includes(latestId) || random() < overtakeShare)) publish(stage);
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
        const other = listActive(stage).find((id) => id !== latestId);
        check(!other, 'deployments-finish', `a replica runs ${other}, not ${latestId}`);
      },
    };
  },
};

/** Returns the ID of the code that each replica of the wallets runs. */
const listActive = (stage: Stage): readonly string[] =>
  listReplicas(stage).flatMap(
    ({ replica }) => replica.machines.activations.of(machineId('wallets'))?.code?.id ?? [],
  );
