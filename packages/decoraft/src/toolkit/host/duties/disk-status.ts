import type { Wait } from '../../base/index.js';
import type { GroupInfo } from '../../protocol/index.js';
import type { RaftNode } from '../node/raft-node.js';
import type { Duty } from './duty.js';

/** Shows a full or slow disk to operators. `NodeHealth` acts on it. */
export class DiskStatus implements Duty {
  /** Set by the storage, also before the node has started. */
  isFull = false;

  waits({ health: { problem } }: RaftNode): readonly Wait[] {
    if (this.isFull) return [{ what: 'free disk space', details: 'commands fail until there is free space' }];
    if (problem === undefined) return [];
    return [{ what: 'its disk to recover', details: `this node avoids leadership, because ${problem}` }];
  }

  describe({ health }: RaftNode): Partial<GroupInfo> {
    return health.isSick ? { isSick: true } : {};
  }
}
