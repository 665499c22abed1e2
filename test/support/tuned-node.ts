import { afterEventLoopTurn, secureRandom, systemClock } from 'decoraft/internal/base';
import { assembleNode, type NodeDescription } from 'decoraft/internal/node';
import { getPlacedDirectory } from 'decoraft/internal/storage';
import { durableReplicaStore, durableStorage } from 'decoraft/parts';
import { type DecoraftNode, type Logger, stderrLogger } from 'decoraft/server';

export interface TunedNodeOptions extends Omit<NodeDescription, 'onFatal'> {
  readonly dataDir: string;
  readonly logger?: Logger;
  readonly onFatal?: (error: unknown) => void;
}

/**
 * Assembles a node with real files and sockets, for a test that must change a value that is constant in
 * `startNode`. The node reads no environment variables, handles no signals and has no console.
 */
export function startTunedNode(options: TunedNodeOptions): Promise<DecoraftNode> {
  const { dataDir, logger = stderrLogger(), onFatal = throwUncaught, ...description } = options;
  return assembleNode(
    { ...description, onFatal },
    {
      clock: systemClock,
      random: secureRandom,
      logger,
      storage: (sizes) => durableStorage(dataDir, { ...sizes, logger }),
      replicas: durableReplicaStore(getPlacedDirectory(dataDir), { isNested: true, logger }),
      soon: afterEventLoopTurn,
      variables: {},
    },
  );
}

function throwUncaught(error: unknown): void {
  setImmediate(() => {
    throw error;
  });
}
