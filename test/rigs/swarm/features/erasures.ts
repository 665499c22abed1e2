import type { EraseProposal } from 'decoraft/internal/features/erasure';
import { Split } from 'decoraft/internal/features/split';
import { machineId } from 'decoraft/internal/protocol';
import { choose, type Stage } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { call, check, type Feature, listReplicas } from '../feature.js';
import { Dossier } from '../machines/generated/operations.js';

const KEYS = ['d0', 'd1', 'd2', 'd3', 'd4', 'd5'];
/** The first key is never erased. */
const ERASED_KEYS = KEYS.slice(1);
/** Outlasts every run, because the books of other features need the replies of their commands. */
const REPLY_GRACE_MS = 365 * 86_400_000;

/** The operator erases entities, more often during a split. No field, row or timer from before may return. */
export const erasures: Feature = {
  name: 'erasures',
  needs: ['entities'],
  create({ note, random: draw }) {
    /** The entry of the last acknowledged erasure of each key. */
    const erasedAt = new Map<string, number>();
    const audited = new Map<string, readonly number[]>();
    function erase(stage: Stage, key: string): void {
      for (const { groupStatus, id, isLeader, replica } of listReplicas(stage)) {
        if (!isLeader || !replica.get(Split).isReady || !replica.get(Split).holdsPartition(key)) continue;
        if (!replica.machines.activations.of(machineId('dossiers'))) continue;
        const { proposer } = groupStatus.node!;
        stage.operator.request(stage.cluster.node(id)!, 'erase', async () => {
          const { index, outcome } = await proposer.proposeOwn(createErasure('dossiers', key));
          // A frozen part refuses the entry without an effect, and `ClusterAdmin` would repeat it.
          if (outcome.kind === 'error' && outcome.message.includes('changes no data until')) return;
          check(outcome.kind === 'value', 'erasures-apply', `the erasure of ${key} has failed`);
          if (replica.get(Split).holdsPartition(key))
            erasedAt.set(key, Math.max(index + replica.indexOffset.value, erasedAt.get(key) ?? 0));
          note();
        });
      }
    }
    return {
      machines: { dossiers: () => entities(Dossier) },
      use({ client, random }) {
        const kept: number[] = [];
        return {
          async round() {
            const key = choose(random, KEYS);
            const index = await call(client, 'dossiers', key).run<number>('write');
            if (!ERASED_KEYS.includes(key)) kept.push(index);
          },
          verify() {
            for (const [key, indexes] of audited) {
              const old = indexes.find((index) => index < (erasedAt.get(key) ?? 0));
              check(old === undefined, 'erasures-last', `${key} still has the write of entry ${old}`);
            }
            const lost = kept.find((index) => !audited.get(KEYS[0]!)?.includes(index));
            check(lost === undefined, 'erasures-spare-others', `the write of entry ${lost} is lost`);
          },
        };
      },
      operate(stage) {
        const isSplitting = listReplicas(stage).some(
          ({ replica }) => replica.get(Split).state.copy?.hasBegun,
        );
        for (const key of ERASED_KEYS) if (draw() < (isSplitting ? 0.5 : 0.03)) erase(stage, key);
      },
      async audit(client) {
        for (const key of KEYS) {
          const [field, rows, fired] = await call(client, 'dossiers', key).read<
            [number[], number[], number[]]
          >('read');
          const isWhole =
            String(field.slice(0, 999)) === String(rows) && fired.every((index) => field.includes(index));
          check(isWhole, 'erasures-are-whole', `${key} has ${JSON.stringify({ field, rows, fired })}`);
          audited.set(key, field);
        }
      },
    };
  },
};

export function createErasure(machine: string, key: string): EraseProposal {
  const targets = { principals: [], entities: [{ machine: machineId(machine), key }], shared: [] };
  return {
    kind: 'erasure.erase',
    ...targets,
    timeMs: 1,
    fingerprints: [key],
    keepsParents: true,
    replyGraceMs: REPLY_GRACE_MS,
  };
}
