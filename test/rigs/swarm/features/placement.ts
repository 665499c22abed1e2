import { isMoving, PLACEMENT_NAME, type PlacementTable } from 'decoraft/internal/features/placement';
import type { Feature } from '../feature.js';

/** The simulator itself splits `main` or a placed group, and checks that each key has one owner. */
export const splits: Feature = {
  name: 'splits',
  needs: ['entities'],
  create: ({ note }) => ({
    observe({ kind }) {
      if (kind === 'split-phase') note();
    },
  }),
};

/** The simulator itself drains one node after another, and checks the moves. */
export const drains: Feature = {
  name: 'drains',
  create: ({ note }) => ({
    operate({ cluster }) {
      const table = cluster.leader?.raft?.machines.get(PLACEMENT_NAME) as PlacementTable | undefined;
      const view = table?.view();
      if (view?.draining.length && view.groups.some(isMoving)) note();
    },
  }),
};
