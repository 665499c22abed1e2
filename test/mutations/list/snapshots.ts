import type { Mutation } from '../mutation.js';

/** Snapshots, their contents, and compaction: C28 to C34. */
export const SNAPSHOTS: readonly Mutation[] = [
  {
    name: 'installing a snapshot keeps conflicting entries',
    point: 'C29',
    theme: 'snapshots',
    file: 'packages/decoraft/src/storage/log/log-change.ts',
    find: 'keepsEntries: log.term(index) === term }',
    replace: 'keepsEntries: true }',
  },
  {
    name: 'the index of a snapshot is one too high',
    point: 'C28',
    theme: 'snapshots',
    file: 'packages/decoraft/src/host/common/group-state.ts',
    find: 'index: this.appliedIndex, term: ',
    replace: 'index: toIndex(this.appliedIndex + 1), term: ',
  },
  {
    name: 'a received snapshot is not installed in the machines',
    point: 'C30',
    theme: 'snapshots',
    file: 'packages/decoraft/src/host/node/apply-loop.ts',
    find: '        await group.restore(stored, yieldToEventLoop);\n',
    replace: '',
  },
  {
    name: 'an older snapshot is installed',
    point: 'C31',
    theme: 'hasty',
    file: 'packages/decoraft/src/raft/follower.ts',
    // Without breaking this line, the mutation would have almost no effect: entries in the log are not
    // appended again.
    find: '  if (index <= log.committed) return;\n',
    replace: '  if (index <= log.committed) return log.restore(snapshot);\n',
  },
  {
    name: 'sessions are left out of the snapshot',
    point: 'C32',
    theme: 'snapshots',
    file: 'packages/decoraft/src/state-machine/replica/replica-core.ts',
    find: 'sessions: [...this.sessions.all()],',
    replace: 'sessions: [],\n      // The subscriptions belong to them.\n',
  },
  {
    name: 'cached replies are left out of the snapshot',
    point: 'C32',
    theme: 'snapshots',
    file: 'packages/decoraft/src/state-machine/replica/replica-core.ts',
    find: 'sessions: [...this.sessions.all()],',
    replace: 'sessions: [...this.sessions.all()].map((session) => ({ ...session, replies: new Map() })),',
  },
  {
    name: 'subscriptions are not restored',
    point: 'C32',
    theme: 'snapshots',
    file: 'packages/decoraft/src/state-machine/replica/replica-core.ts',
    find: '    this.subscriptions.restore(subscriptions);\n',
    replace: '    this.subscriptions.restore({ ...subscriptions, topics: [] });\n',
  },
  {
    name: 'log time is not restored',
    point: 'C32',
    theme: 'snapshots',
    file: 'packages/decoraft/src/state-machine/replica/replica-core.ts',
    find: '    this.#started = undefined;\n    this.#time = time;\n',
    replace: '    this.#started = undefined;\n    this.#time = 0 * time;\n',
  },
  {
    name: 'machines are not restored',
    point: 'C32',
    theme: 'snapshots',
    file: 'packages/decoraft/src/state-machine/replica/replica-core.ts',
    find: '    machines.install();\n',
    replace: '    void machines;\n',
  },
  {
    name: 'pending events are left out of the snapshot',
    point: 'C32',
    theme: 'events',
    file: 'packages/decoraft/src/state-machine/replica/events/subscriptions.ts',
    find: '  return { key: topic.key, events: topic.from(first), subscriptions };\n',
    replace:
      '  return { key: topic.key, events: [], subscriptions: subscriptions.map((one) => ({ ...one, seen: 0 })) };\n',
  },
];
