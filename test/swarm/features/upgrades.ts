import { cmd, qry, StateMachine } from 'decoraft';
import { defineOperations } from 'decoraft/internal/state-machine';
import { choose, type SimulatedNode, type Stage } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { call, check, type Feature, listReplicas, sum } from '../feature.js';
import { BANK, KEYS, WALLET, Wallet } from '../wallets/wallet.js';

class Totals extends StateMachine {
  private reports = 0;

  @cmd report(): void {
    this.reports += 1;
  }

  @qry countReports(): number {
    return this.reports;
  }
}

defineOperations(Totals, '\nmachine Totals\ncmd report(): void\nqry countReports(): number\n');

/** Reports to a machine that the first build lacks. A second migration would reset its count. */
class Wallet2 extends Wallet {
  static override readonly version = 2;
  private reports = 0;

  override previous(): StateMachine {
    return new Wallet();
  }

  override migrate(_from: number, fields: object): object {
    return { ...fields, reports: 0 };
  }

  @cmd override add(source: string, number: number, amount: number, route: string[]): number {
    if (number % 3 === 0) {
      this.send(Totals, 'totals').report();
      this.reports += 1;
    }
    return super.add(source, number, amount, route);
  }

  @qry countReports(): number {
    return this.reports;
  }
}

defineOperations(Wallet2, `${WALLET.replace('Wallet', 'Wallet2 version 2')}qry countReports(): number\n`);

const CHANGES = { wallets: () => entities(Wallet2), [BANK]: () => new Wallet2(), totals: () => new Totals() };

/** A rolling upgrade during the faults, with a new version, a migration and a new machine. */
export const upgrades: Feature = {
  name: 'upgrades',
  needs: ['entities'],
  create({ draws, note, random }) {
    const startMs = draws.number('upgradeAtMs', [1_500, 3_000]);
    const restartShare = draws.number('restartShare', [0.1, 0.4]);
    return {
      operate(stage) {
        const { cluster, world } = stage;
        const old = listOld(stage);
        const isReady = listReplicas(stage).some(({ versions }) => versions['wallets'] === 1);
        if (world.nowMs < startMs || !isReady) return;
        if (old.length < cluster.nodes.length) note();
        if (old.length > 0 && random() < restartShare) upgrade(stage, choose(random, old), random() < 0.7);
      },
      finish: (stage) => listOld(stage).forEach((node) => upgrade(stage, node, false)),
      async audit(client) {
        const senders = [call(client, BANK), ...KEYS.map((key) => call(client, 'wallets', key))];
        const sent = sum(await Promise.all(senders.map((wallet) => wallet.read('countReports'))));
        const received = await call(client, 'totals').read('countReports');
        check(
          sent === received,
          'messages-once-in-order',
          `the new machine has ${received} of ${sent} reports`,
        );
      },
    };
  },
};

const listOld = ({ cluster }: Stage) => cluster.nodes.filter(({ build }) => !build['totals']);

function upgrade({ cluster, world }: Stage, node: SimulatedNode, isGraceful: boolean): void {
  world.scheduler.note(node.id, 'upgrade');
  if (!cluster.build['totals']) cluster.build = { ...cluster.build, ...CHANGES };
  node.build = cluster.build;
  if (!node.isUp) return;
  if (isGraceful) cluster.close(node);
  else cluster.hold(node, 'killed');
  cluster.release(node);
}
