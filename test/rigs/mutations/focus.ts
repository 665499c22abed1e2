const COLLECTION_FAULTS = 'kill isolation broken-connection=2 nodes=3 clients=3 thinkMs=40 durationMs=4000';

/**
 * Narrows the draws of the swarm, so that it finds a mutation in seconds: see `test/rigs/swarm/draws.ts`. The swarm
 * itself uses none of these, and a new feature needs none.
 */
export const FOCUS = {
  common: `kill=4 power-cut=4 split=3 isolation=3 broken-connection=2 half-open=2 drop-storm=2
    pause=3 transfer=3`,
  disks:
    'kill=2 power-cut=8 isolation=4 pause=2 slow-disk=8 flush-error=2 bit-flip=2 snapshot=2 nodes=3,3,5,1',
  backlogs: 'single-machine hand-overs snapshot nodes=3 durationMs=10000',
  sick: 'hung-disk slow-disk nodes=3 clients=3 thinkMs=150 durationMs=2000',
  elections: 'power-cut=2 split=4 isolation=6 one-way=2 flapping=2 pause=4 clock-jump=2 transfer=3',
  // Nodes lose their power while they write a vote.
  descriptors: 'no-descriptors=6 snapshot=2 nodes=3 snapshotEntries=20',
  votes: 'slow-disk=8 transfer=8 power-cut=2 nodes=5 clients=1 thinkMs=1000 faultEveryMs=100 durationMs=3000',
  storms: `kill=2 isolation=3 drop-storm=6 duplicate-storm=4 reorder-storm=6 transfer=8 snapshot=4
    nodes=3,4,5,5 snapshotEntries=20,60`,
  members: `kill=2 power-cut=2 split=2 isolation=4 slow-link=4 slow-disk=2 join=8 remove=8 replace=6
    transfer=4 nodes=3,3,4`,
  reads: `isolation=10 one-way=2 bridge=2 drop-storm=4 reorder-storm=4 pause=2 slow-disk=4
    transfer=10 timeoutMs=250 faultEveryMs=1000,2000 readers=2`,
  leases: `isolation=10 one-way=2 bridge=2 drop-storm=4 reorder-storm=4 pause=2 slow-disk=4
    transfer=10 timeoutMs=250 faultEveryMs=1000,2000 readers=2 leaseReads`,
  // Followers take their leader for stopped, rightly or wrongly.
  failovers: 'kill=6 broken-connection=3 refused=10 reorder-storm=2 slow-disk=2 thinkMs=15,80,1000',
  // The same while the leader serves reads from its lease.
  firewalls: 'kill=2 refused=10 timeoutMs=250 faultEveryMs=1000,2000 readers=2 leaseReads',
  owners: 'owners pauses transfer nodes=3 clients=3 thinkMs=40 durationMs=3000',
  repairs: 'transactions unique-keys repairs nodes=1 clients=2 thinkMs=150 durationMs=6000',
  savers: 'linked-rollbacks nodes=3 clients=1 thinkMs=150 durationMs=6000',
  refoundings: 'refoundings=2 durationMs=1000',
  snapshots: `kill=6 power-cut=4 split=3 isolation=6 broken-connection=3 reorder-storm=2 clock-jump=3
    transfer=3 snapshot=6 snapshotEntries=10,20,40`,
  // Writes fill many segments.
  large: 'kill=2 power-cut=8 isolation=2 slow-disk=2 largeShare=0.3',
  // Subscribers are disconnected during many events, and return to a leader restored from a snapshot.
  events: `kill=8 power-cut=2 split=10 flapping=4 half-open=2 transfer=4 nodes=3 snapshotEntries=5,10
    faultEveryMs=200,400`,
  // Replies are lost, including those of commands that throw.
  retries: 'kill=4 broken-connection=10 half-open=4 transfer=2 nodes=3 refusedShare=0.2 faultEveryMs=100,200',
  // Pages lose replies, while their brief sessions end.
  pages: `brief-sessions endShare=0.2 broken-connection=4 half-open=2 drop-storm=2 nodes=3 clients=3 thinkMs=40
    faultEveryMs=300`,
  // Clients also call followers, whose disks are slow.
  tied: `kill=3 split=3 isolation=6 slow-link=8 slow-disk=8 transfer=3 nodes=3 timeoutMs=1000
    faultEveryMs=200,400 readers=2 tiedClients=2`,
  // The target of a leadership transfer starts a term, but its messages are lost.
  stuck: 'kill=2 drop-storm=8 slow-disk=3 transfer=14 nodes=3 faultEveryMs=150,250',
  // A node is repeatedly lost and replaced in one step, while the others are slow.
  replacements: `kill=2 isolation=3 slow-link=2 slow-disk=4 replace=12 transfer=4 nodes=3
    faultEveryMs=300,600 durationMs=20000 thinkMs=100,200 tickMs=20 promotionLagEntries=50`,
  // Few faults. Operators change a healthy group of four nodes between them.
  maintenance: 'kill remove replace transfer nodes=4 faultEveryMs=2000 durationMs=2000',
  // Commands and events are as large as the message limits, which differ between the nodes.
  limits: 'kill transfer=2 nodes=3 snapshotEntries=100000 durationMs=3000 stress',
  // Leaders are replaced so quickly that their entries are not yet durable.
  hasty: `isolation=2 slow-link=10 broken-connection=4 pause=2 slow-disk=8 nodes=3
    snapshotEntries=5,10,60 timeoutMs=250 faultEveryMs=150,300 tickMs=10`,
  // Few writes, so that a node disconnected only from the leader has an up-to-date log and could be elected.
  quiet: `isolation=2 one-way=4 bridge=10 flapping=4 nodes=3 faultEveryMs=500,1000 durationMs=15000
    thinkMs=1000,2000 tickMs=20`,
  clocks: 'clock-jump=4 transfer kill nodes=3 faultEveryMs=300 thinkMs=150',
  moves:
    'drains kill=4 power-cut=4 isolation=3 pause join remove replace=6 durationMs=14000 faultEveryMs=1000',
  splits: `splits placed drains messages timers events named-subscriptions live-queries sessions
    maxSplits=3 slow-link=3 slow-disk=6 broken-connection=10 transfer=6 snapshot=2 kill
    faultEveryMs=500,1000`,
  // Messages are pending while their receivers move.
  chains: 'splits maxSplits=1 messages longRouteShare=0.5 thinkMs=1000 durationMs=2000',
  subscribers: 'splits maxSplits=1 events named-subscriptions durationMs=3000',
  busy: 'messages timers named-subscriptions limits limits.pendingEvents=30 batchMs=200 nodes=3',
  viewers: 'live-queries kill=4 broken-connection=4 nodes=3 durationMs=3000',
  crowded: 'quotas nodes=1',
  // Leaders fail right after calls that finish on some nodes, and have faults on others.
  verdicts: 'containment heavyShare=0.8 outageShare=0.5 nodes=3 clients=2 thinkMs=150',
  digests: 'divergence transfer snapshot nodes=3 clients=2 durationMs=4000',
  letters: 'dead-letters nodes=1',
  lateLetters: 'late-messages nodes=1 durationMs=2000',
  // Clients create entities while ranges are on their way to other parts.
  arrivals: 'ranges splits maxSplits=1 firstSplitMs=0 clients=3 thinkMs=40 durationMs=3000',
  values: 'odd-values lifecycles nodes=1',
  full: 'full-nodes splits firstSplitMs=3500',
  releases: 'upgrades history=2,3 upgradeAtMs=500 restartShare=0.4 nodes=3',
  restores: 'messages splits maxSplits=1 backups backupEveryMs=200 clients=3 durationMs=3000',
  bookings: 'workflows kill transfer=4 nodes=3 faultEveryMs=700',
  // Runs are in flight while their code changes.
  pins: 'workflows upgrades history=1 upgradeAtMs=1500 restartShare=1 nodes=3 durationMs=4000',
  // Steps and their replies cross groups.
  replies: 'workflows splits maxSplits=1 clients=3 durationMs=3000',
  locks: `locks ${COLLECTION_FAULTS}`,
  semaphores: `semaphores ${COLLECTION_FAULTS}`,
  chiefs: `elections ${COLLECTION_FAULTS}`,
  barriers: `barriers ${COLLECTION_FAULTS}`,
  maps: `maps ${COLLECTION_FAULTS}`,
  // The leader changes often, and every heartbeat can reach it.
  heartbeats: 'members kill transfer=8 nodes=3 clients=3 faultEveryMs=500',
  rivals: 'members rivals transfer nodes=3 clients=3 thinkMs=40 durationMs=14000',
  migrations: 'versions newField=0 kill restartShare=0.4 upgradeAtMs=1500 nodes=3 clients=3 durationMs=4000',
  liveJoins: 'live-joins nodes=3 clients=3 thinkMs=40 durationMs=2000 transfer snapshot',
  logins: 'logins nodes=1 clients=3 thinkMs=40 durationMs=2000',
  // The root splits while members change.
  teams: 'teams splits maxSplits=1 clients=3 thinkMs=80 durationMs=2000',
  // The copies are paused for more than ten seconds.
  pausedCopies: 'teams nodes=1 clients=2 thinkMs=200 durationMs=20000',
  // A part is cut off from the root for more than ten seconds.
  cutPart: 'teams splits maxSplits=1 cutsPart clients=3 thinkMs=1000 durationMs=20000',
} as const;

export type Focus = keyof typeof FOCUS;
