import { cmd, qry, StateMachine } from 'decoraft';
import { defineOperations } from 'decoraft/internal/state-machine';
import type { Stage } from 'decoraft/internal/testing';
import { counterModel, linearizable } from 'decoraft/testing';
import { defineMigration } from '../../../support/releases.js';
import { maybeUpgradeNode, upgradeAllNodes } from '../deployments.js';
import { call, check, type Feature, listReplicas, sum } from '../feature.js';

const COUNTER = '\nmachine Counter\ncmd add(by: number): number\nqry current(): number\n';

class OneNumber extends StateMachine {
  value = 0;

  @cmd add(by: number): number {
    return (this.value += by);
  }

  @qry current(): number {
    return this.value;
  }
}
defineOperations(OneNumber, COUNTER);

/** The next version. It returns the same results, but has another state and one more command. */
class ManyNumbers extends StateMachine {
  added: number[] = [];

  override migrate({ value }: { readonly value: number }): unknown {
    return { added: [value] };
  }

  @cmd add(by: number): number {
    this.added.push(by);
    return this.current();
  }

  @cmd forget(): void {
    this.added = [this.current()];
  }

  @qry current(): number {
    return sum(this.added);
  }
}
defineOperations(ManyNumbers, `${COUNTER}cmd forget(): void\n`);
defineMigration(ManyNumbers, OneNumber, { dropped: ['value'] });

/** The first version with a new field, and without a release. */
class CountedNumber extends OneNumber {
  additions = 0;

  @cmd override add(by: number): number {
    this.additions += 1;
    return super.add(by);
  }
}
defineOperations(CountedNumber, COUNTER);

/** A single machine stays linearizable while a rolling deployment migrates its state, or adds a field. */
export const versions: Feature = {
  name: 'versions',
  create({ draws, note, random }) {
    const startMs = draws.number('upgradeAtMs', [1_500, 3_000]);
    const restartShare = draws.number('restartShare', [0.1, 0.4, 1]);
    const Next = draws.number('newField', [0, 0, 1]) ? CountedNumber : ManyNumbers;
    let isPublished = false;
    function publish({ cluster }: Stage): void {
      if (!isPublished) cluster.build = { ...cluster.build, counter: () => new Next() };
      isPublished = true;
    }
    return {
      machines: { counter: () => new OneNumber() },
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
        // Until the group has agreed on a new field, each command sees its initial value. So two commands
        // are needed to show that the field is kept.
        for (const by of [0, 0]) await call(client, 'counter').run('add', by);
        await call(client, 'counter').read('current');
        for (const { machine, version } of listCounters(stage)) {
          const isUpgraded = machine instanceof CountedNumber ? machine.additions > 1 : version === 2;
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
