/** A difference between our core and etcd's in one of its published scripts. */
export interface KnownDifference {
  readonly because: string;
  /**
   * Commands whose output differs: only the final state is compared. If absent, the script is not run,
   * because it needs features that our core does not have.
   */
  readonly commands?: readonly string[];
}

const EARLY_CHANGE =
  'a new leader accepts no change before its first entry is applied: the adapter delays it until then';
const ONE_REQUEST =
  'requests are created when a ready is taken: entries and new members of one input share a request';
const NOTHING_TWICE = 'some versions send the commit index again to a peer that has just caught up';

/** Known differences by file name. */
export const KNOWN_DIFFERENCES: Readonly<Record<string, KnownDifference>> = {
  'async_storage_writes_apply_nonlocally_committed.txt': {
    because: 'nothing is applied before it is durable here, and no option changes that',
    commands: ['process-ready 1', 'stabilize 1'],
  },
  'campaign_now_lease.txt': { because: 'its command was only proposed for etcd, as far as we know' },
  'commit_index_regression.txt': {
    because:
      'it makes a disk lose what was durable, by an option that was only proposed for etcd, as far as we know',
  },
  'confchange_disable_validation.txt': {
    because: 'changes are always validated first: an invalid one would stop every server',
  },
  'confchange_v1_add_single.txt': { because: EARLY_CHANGE, commands: ['stabilize'] },
  'confchange_v2_add_double_auto.txt': {
    because: `${EARLY_CHANGE}; ${ONE_REQUEST}`,
    commands: ['process-ready 1', 'stabilize 1', 'stabilize 1 2', 'stabilize 1 3'],
  },
  'confchange_v2_add_double_implicit.txt': {
    because: `${EARLY_CHANGE}; ${ONE_REQUEST}`,
    commands: ['stabilize 1 2'],
  },
  'confchange_v2_add_single_auto.txt': { because: EARLY_CHANGE, commands: ['stabilize'] },
  'confchange_v2_add_single_explicit.txt': { because: EARLY_CHANGE, commands: ['stabilize 1 2'] },
  'heartbeat_resp_recovers_from_probing.txt': {
    because: 'some versions send a probe with a heartbeat, others, like ours, after its response',
    commands: ['stabilize'],
  },
  'probe_and_replicate.txt': {
    because: NOTHING_TWICE,
    commands: ['stabilize 1 3', 'stabilize 1 5', 'stabilize 1 6', 'stabilize 1 7'],
  },
  'snapshot_succeed_via_app_resp.txt': {
    because: `${NOTHING_TWICE}, and ignore the entries of a snapshot in transfer`,
    commands: ['status 1', 'stabilize 1', 'stabilize'],
  },
};
