import type { Operation } from 'decoraft/internal/testing';
import type { Part } from './feature.js';

interface TaggedInput {
  readonly feature: string;
  readonly input: unknown;
}

/** The simulator records one history for all features. This makes the checks of a part see only its own calls. */
export function withOwnHistory(feature: string, part: Part): Part {
  const select = (history: readonly Operation[]): readonly Operation[] =>
    (history as readonly Operation<TaggedInput>[])
      .filter(({ input }) => input.feature === feature)
      .map((operation) => ({ ...operation, input: operation.input.input }));
  const checks = (part.checks ?? []).map((create) => () => {
    const check = create();
    return { ...check, ended: (history: readonly Operation[]) => check.ended?.(select(history)) };
  });
  const { use } = part;
  if (!use) return { ...part, checks };
  return {
    ...part,
    checks,
    use: (context) => use({ ...context, record: (input, call) => context.record({ feature, input }, call) }),
  };
}
