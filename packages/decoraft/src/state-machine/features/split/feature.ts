import type { ShardProposal } from '../../../protocol/index.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { Feature } from '../../replica/seams.js';
import type { ShardExchange } from './exchange.js';
import type { Shard } from './shard.js';
import { createShardState } from './shard-state.js';

/** Everything that a split adds to a replica. */
export function createSplitFeature(core: ReplicaCore, shard: Shard, exchange: ShardExchange): Feature {
  const { messages, root, splitter } = exchange;
  const apply = (proposal: ShardProposal): Uint8Array => exchange.apply(proposal, core.time);
  shard.forward = (timer) => messages.forward(timer);
  core.subscriptions.named.relay = root;
  core.subscriptions.named.onChanged = () => root.announceSettings();
  return {
    entries: { split: apply, deliver: apply, delivered: apply },
    get nextDueMs() {
      return shard.state.purge?.dueMs ?? Infinity;
    },
    runDue: (_limit, isIdle) => void (isIdle && splitter.purgeSome(core.time, core.visibleIndex)),
    sessionOpened: (session) => root.sessionOpened(session),
    sessionRemoved: (id) => root.sessionRemoved(id),
    settingsChanged: () => root.announceSettings(),
    save: () => ({ shard: shard.isSplit ? shard.state : undefined }),
    restore(head) {
      shard.state = head.shard ?? createShardState();
      root.restored();
    },
  };
}
