import type { Configuration, NodeId } from '../../../../src/toolkit/raft/index.js';

/** Whether `isTrue` holds for a majority of each half. Independent of the code under test. */
export function hasQuorum(configuration: Configuration, isTrue: (id: NodeId) => boolean): boolean {
  const { voters, votersOutgoing } = configuration;
  return [voters, votersOutgoing].every(
    (half) => half.length === 0 || half.filter(isTrue).length > half.length / 2,
  );
}
