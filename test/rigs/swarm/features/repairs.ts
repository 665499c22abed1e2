import { Candidate, type RepairProposal } from 'decoraft/internal/features/repair';
import { Split } from 'decoraft/internal/features/split';
import { localProject } from 'decoraft/internal/project';
import { machineId, operationId, type SessionId } from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import type { Replica } from 'decoraft/internal/state-machine';
import { choose, type Stage } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { FullReplica } from '../../../support/replicas.js';
import { call, check, type Feature, listReplicas } from '../feature.js';
import { Tally } from '../machines/generated/operations.js';
import type { Counts } from '../machines/tally.machine.js';

const KEYS = ['t0', 't1', 't2', 't3', 't4', 't5'];
const OPERATOR = 'operator';

/**
 * The operator adds marks by repairs. It sends each plan late or repeatedly, to the part that holds the key
 * by then. No repair may be lost, or undo a mark of a client.
 */
export const repairs: Feature = {
  name: 'repairs',
  needs: ['entities'],
  create({ note, random: draw }) {
    const plans = new Map<string, RepairProposal>();
    const acknowledged = new Map(KEYS.map((key): [string, Counts] => [key, {}]));
    const audited = new Map<string, Counts>();
    function acknowledge(key: string, source: string): void {
      const counts = acknowledged.get(key)!;
      counts[source] = (counts[source] ?? 0) + 1;
    }
    function repair(stage: Stage, key: string, isNew: boolean): void {
      for (const { groupStatus, id, isLeader, replica } of listReplicas(stage)) {
        if (!isLeader || !mayPlan(replica, key)) continue;
        const { proposer, snapshots } = groupStatus.node!;
        stage.operator.request(stage.cluster.node(id)!, 'repair', async () => {
          await snapshots.whenRestored();
          const isServing = listReplicas(stage).some((one) => one.isLeader && one.replica === replica);
          const plan = isNew && isServing && mayPlan(replica, key) ? planMark(replica, key) : plans.get(key);
          if (!plan) return;
          plans.set(key, plan);
          const { outcome } = await proposer.proposeOwn(plan);
          if (outcome.kind !== 'value' || decodeValue(outcome.value) !== 'repaired') return;
          acknowledge(key, OPERATOR);
          note();
        });
      }
    }
    return {
      machines: { tallies: () => entities(Tally) },
      use: ({ client, name, random }) => ({
        async round() {
          const key = choose(random, KEYS);
          await call(client, 'tallies', key).run('mark', name);
          acknowledge(key, name);
        },
        verify() {
          for (const [key, counts] of acknowledged) {
            for (const [source, count] of Object.entries(counts)) {
              const stored = audited.get(key)?.[source] ?? 0;
              check(
                stored >= count,
                'repairs-lose-nothing',
                `${key} has ${stored} of ${count} marks of ${source}`,
              );
            }
          }
        },
      }),
      operate(stage) {
        const isSplitting = listReplicas(stage).some(
          ({ replica }) => replica.get(Split).state.copy?.hasBegun,
        );
        for (const key of KEYS) if (draw() < (isSplitting ? 0.5 : 0.05)) repair(stage, key, draw() < 0.7);
      },
      async audit(client) {
        for (const key of KEYS) {
          const both = await call(client, 'tallies', key).read<Counts[]>('read');
          const [field, rows] = both.map((counts) => Object.entries(counts).map(String).toSorted().join(' '));
          check(field === rows, 'repairs-are-whole', `${key} has ${field}, but its rows have ${rows}`);
          audited.set(key, both[0]!);
        }
      },
    };
  },
};

/** A replay only sees the states between two entries. */
function mayPlan(replica: Replica, key: string): boolean {
  const { appliedIndex, machines, visibleIndex } = replica;
  const split = replica.get(Split);
  const isActive = machines.activations.of(machineId('tallies')) !== undefined;
  return isActive && split.isReady && split.holdsPartition(key) && appliedIndex === visibleIndex;
}

/**
 * Passes a command to a candidate that the replica has not run, and returns the repair for that difference.
 */
function planMark(replica: Replica, key: string): RepairProposal | undefined {
  const shadow = new FullReplica(replica.codec, { project: localProject });
  shadow.register('tallies', entities(Tally));
  const candidate = new Candidate(shadow, { releases: new Map() });
  const machine = machineId('tallies');
  const mark = { machine, operation: operationId('mark'), args: encodeValue([key, OPERATOR]) };
  const position = replica.commands.peekPosition(0 as SessionId, undefined);
  candidate.beforeChange(replica, { machine, key });
  candidate.afterCommand(replica, mark, position, { kind: 'value', value: encodeValue(undefined) });
  const [difference] = candidate.compare(replica);
  shadow.close();
  return difference?.remedy.kind === 'repair' ? difference.remedy.repair : undefined;
}
