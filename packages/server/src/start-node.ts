import { type Logger, systemClock, systemRandom } from '@decoraft/base';
import { DEFAULT_GROUP } from '@decoraft/protocol';
import { durableStorage, type DurableStorageOptions, memoryStorage, type Storage } from '@decoraft/storage';
import { assembleNode, type DecoraftNode, type NodeDescription } from './assemble-node.js';
import { checkNodeOptions, stderrLogger } from './options.js';

export interface NodeOptions extends Omit<NodeDescription, 'onFatal'> {
  /**
   * Data directory; created if missing. The group `x` of `groups` uses the subdirectory `groups/x`. `':memory:'`
   * stores nothing on disk, for tests.
   */
  readonly dataDir: string;
  readonly logger?: Logger;
  /**
   * Called when the node has stopped because its disk failed. By default, the process exits with the error: without
   * its disk, a node has nothing left to do.
   */
  readonly onFatal?: (error: unknown) => void;
}

/** Subdirectory for additional groups. The main group uses `dataDir` itself. */
const GROUPS_DIRECTORY = 'groups';
const IN_MEMORY = ':memory:';

/**
 * Starts a node in this process, with the system clock, files and WebSockets. {@link assembleNode} accepts other
 * ones.
 *
 * @throws DecoraftError `InvalidArgument`, `Corrupted`, `DiskFailed`, `Unavailable` if the port is in use.
 */
export async function startNode(options: NodeOptions): Promise<DecoraftNode> {
  checkNodeOptions(options);
  const { dataDir, logger = stderrLogger(), onFatal = throwUncaught, ...description } = options;
  return assembleNode(
    { ...description, onFatal },
    {
      clock: systemClock,
      random: systemRandom,
      logger,
      storage: (group, log) => storageAt(getDirectory(dataDir, group), { ...log, logger }),
      soon: (callback) => void setImmediate(callback),
    },
  );
}

function storageAt(dataDir: string, options: DurableStorageOptions): Storage {
  return dataDir === IN_MEMORY ? memoryStorage() : durableStorage(dataDir, options);
}

function getDirectory(dataDir: string, group: string): string {
  if (dataDir === IN_MEMORY || group === DEFAULT_GROUP) return dataDir;
  return `${dataDir}/${GROUPS_DIRECTORY}/${group}`;
}

/** Throws outside of any promise or handler, so that the process exits unless it handles uncaught exceptions. */
function throwUncaught(error: unknown): void {
  setImmediate(() => {
    throw error;
  });
}
