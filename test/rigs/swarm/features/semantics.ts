import type { Random } from 'decoraft/internal/base';
import type { Semantics } from 'decoraft/internal/state-machine';
import { choose } from 'decoraft/internal/testing';
import { addVersion, CURRENT, NEXT } from '../../../semantics/next-version.js';
import { check, type Feature, listReplicas } from '../feature.js';

/**
 * The rolling deployments also bring a new release of Decoraft, which halves or doubles its constants. If any code
 * caches a rule, or reads that of another version, the replicas or their replays differ.
 */
export const semantics: Feature = {
  name: 'semantics',
  needs: ['upgrades'],
  create({ note, random }) {
    // The checks of other features depend on these limits.
    const { idempotencyKeys, releases, workflows } = CURRENT;
    const next: Semantics = {
      ...varyIntegers(CURRENT, random),
      version: NEXT.version,
      commands: NEXT.commands,
      idempotencyKeys,
      releases,
      workflows,
    };
    let added: Disposable | undefined;
    return {
      operate(stage) {
        added ??= addVersion(next);
        if (listReplicas(stage).some(({ replica }) => replica.semantics === next)) note();
      },
      async audit(_client, stage) {
        const hasSwitched = listReplicas(stage).every(({ replica }) => replica.semantics === next);
        check(hasSwitched, 'deployments-finish', 'a replica still has the old semantics');
      },
      close: () => added?.[Symbol.dispose](),
    };
  },
};

/** Leaves fractions and small factors as they are, because those must keep their order. */
function varyIntegers<Value>(value: Value, random: Random): Value {
  if (typeof value === 'number' && value >= 10)
    return Math.ceil(value * choose(random, [0.5, 1, 2])) as Value;
  if (typeof value !== 'object' || value === null) return value;
  const entries = Object.entries(value).map(([name, part]) => [name, varyIntegers(part, random)]);
  return Object.fromEntries(entries) as Value;
}
