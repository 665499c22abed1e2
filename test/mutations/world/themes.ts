import type { HostSettings } from 'decoraft/internal/host';
import { FAULT_KINDS, type FaultWeights } from 'decoraft/internal/testing';

/** A kind of simulated world. Each makes certain faults frequent, to reveal certain bugs. */
export type Theme =
  | 'everything'
  | 'soak'
  | 'reads'
  | 'disks'
  | 'elections'
  | 'storms'
  | 'members'
  | 'leases'
  | 'failovers'
  | 'firewalls'
  | 'snapshots'
  | 'large'
  | 'events'
  | 'retries'
  | 'tied'
  | 'stuck'
  | 'replacements'
  | 'maintenance'
  | 'limits'
  | 'hasty'
  | 'quiet'
  | 'moves'
  | 'relays'
  | 'splits'
  | 'hand-overs';

export interface ThemeOptions {
  /** Weight of each fault kind. Kinds that are not listed have the default weight. */
  readonly faults: FaultWeights;
  readonly nodes: readonly number[];
  /** Settings that are equal in all worlds of the theme. */
  readonly settings: Partial<HostSettings>;
  readonly snapshotEntries: readonly number[];
  /** Fraction of commands that are large. */
  readonly largeShare: number;
  /** See the option of `simulate`. */
  readonly stress: boolean;
  /** See the option of `simulate`. */
  readonly placed: boolean;
  /** See the option of `simulate`. Above 0, the clients use wallets instead of the ledger. */
  readonly splits: number;
  /** Number of clients that only read. They stay with a node that has lost its leadership. */
  readonly readers: number;
  /** Number of clients, readers first, that connect to a single node, which may be a follower. */
  readonly tiedClients: number;
  /** Fraction of rounds with commands that throw. */
  readonly refusedShare: number;
  /** Whether every client must receive all events by the end. */
  readonly expectsAllEvents: boolean;
  /** Whether each writer also subscribes to the changes of one key. Requires `expectsAllEvents`. */
  readonly watchesKeys: boolean;
  /** Timeout of client calls. With a long one, clients stay with a leader that has lost its followers. */
  readonly timeoutMs: number;
  /** Average time between two faults. */
  readonly faultEveryMs: readonly number[];
  readonly durationMs: number;
  /** Average time between two rounds of a client. */
  readonly thinkMs: readonly number[];
}

/** Enables only the given faults. */
function only(faults: FaultWeights): FaultWeights {
  return { ...Object.fromEntries(FAULT_KINDS.map((kind) => [kind, 0])), ...faults };
}

const DEFAULTS: ThemeOptions = {
  faults: {},
  nodes: [3, 3, 3, 5],
  settings: {},
  snapshotEntries: [20, 60, 200, 100_000],
  largeShare: 0,
  stress: false,
  placed: false,
  splits: 0,
  readers: 0,
  tiedClients: 0,
  refusedShare: 0.03,
  expectsAllEvents: false,
  watchesKeys: false,
  timeoutMs: 10_000,
  faultEveryMs: [250, 500, 1_000],
  durationMs: 6_000,
  thinkMs: [15, 40, 80],
};

/** Clients read from both the current leader and a former one that does not know of its successor. */
const READS: ThemeOptions = {
  ...DEFAULTS,
  readers: 2,
  timeoutMs: 250,
  faultEveryMs: [1_000, 2_000],
  faults: only({
    isolation: 10,
    bridge: 2,
    'one-way': 2,
    pause: 2,
    'drop-storm': 4,
    'reorder-storm': 4,
    'slow-disk': 4,
    transfer: 10,
  }),
};

const MOVES: ThemeOptions = {
  ...DEFAULTS,
  placed: true,
  nodes: [4, 4, 5, 6],
  expectsAllEvents: true,
  durationMs: 14_000,
  faultEveryMs: [500, 1_000, 2_000],
  thinkMs: [40, 150],
};

const SPLITS: ThemeOptions = { ...MOVES, splits: 3, thinkMs: [4, 8] };

export const THEMES: Readonly<Record<Theme, ThemeOptions>> = {
  everything: { ...DEFAULTS, nodes: [3, 3, 3, 5, 5, 4, 1] },
  // The default of `npm run soak`: all faults, in two periods, and all checks of events.
  soak: {
    ...DEFAULTS,
    expectsAllEvents: true,
    watchesKeys: true,
    durationMs: 20_000,
    faultEveryMs: [1_000],
    thinkMs: [40, 80],
  },
  disks: {
    ...DEFAULTS,
    nodes: [3, 3, 5, 1],
    faults: only({
      'slow-disk': 8,
      'power-cut': 8,
      kill: 2,
      pause: 2,
      isolation: 4,
      'flush-error': 2,
      'bit-flip': 2,
      snapshot: 2,
    }),
  },
  elections: {
    ...DEFAULTS,
    faults: only({
      isolation: 6,
      split: 4,
      'one-way': 2,
      flapping: 2,
      pause: 4,
      'power-cut': 2,
      'clock-jump': 2,
      transfer: 3,
    }),
  },
  storms: {
    ...DEFAULTS,
    // With three nodes, a single counted vote besides the node's own is a majority, so miscounting shows.
    nodes: [3, 4, 5, 5],
    snapshotEntries: [20, 60],
    faults: only({
      'drop-storm': 6,
      'duplicate-storm': 4,
      'reorder-storm': 6,
      isolation: 3,
      transfer: 8,
      snapshot: 4,
      kill: 2,
    }),
  },
  members: {
    ...DEFAULTS,
    nodes: [3, 3, 4],
    faults: only({
      join: 8,
      remove: 8,
      replace: 6,
      transfer: 4,
      isolation: 4,
      split: 2,
      kill: 2,
      'power-cut': 2,
      'slow-disk': 2,
      'slow-link': 4,
    }),
  },
  reads: READS,
  // Leases require reliable clocks.
  leases: { ...READS, settings: { leaseReads: true } },
  // Followers take their leader for stopped, rightly or wrongly.
  failovers: {
    ...DEFAULTS,
    thinkMs: [15, 80, 1_000],
    faults: only({ kill: 6, refused: 10, 'broken-connection': 3, 'slow-disk': 2, 'reorder-storm': 2 }),
  },
  // The same while the leader serves reads from its lease.
  firewalls: { ...READS, settings: { leaseReads: true }, faults: only({ refused: 10, kill: 2 }) },
  snapshots: {
    ...DEFAULTS,
    snapshotEntries: [10, 20, 40],
    faults: only({
      isolation: 6,
      split: 3,
      kill: 6,
      'power-cut': 4,
      snapshot: 6,
      transfer: 3,
      'clock-jump': 3,
      'reorder-storm': 2,
      'broken-connection': 3,
    }),
  },
  // Writes fill many segments.
  large: {
    ...DEFAULTS,
    largeShare: 0.3,
    faults: only({ 'power-cut': 8, kill: 2, isolation: 2, 'slow-disk': 2 }),
  },
  // Subscribers are disconnected during many events, and return to a leader restored from a snapshot.
  events: {
    ...DEFAULTS,
    nodes: [3],
    expectsAllEvents: true,
    snapshotEntries: [5, 10],
    faultEveryMs: [200, 400],
    faults: only({ split: 10, kill: 8, 'power-cut': 2, transfer: 4, flapping: 4, 'half-open': 2 }),
  },
  // Replies are lost, including those of commands that throw.
  retries: {
    ...DEFAULTS,
    nodes: [3],
    refusedShare: 0.2,
    faultEveryMs: [100, 200],
    faults: only({ 'broken-connection': 10, 'half-open': 4, kill: 4, transfer: 2 }),
  },
  // Clients also call followers, whose disks are slow.
  tied: {
    ...DEFAULTS,
    nodes: [3],
    readers: 2,
    tiedClients: 2,
    timeoutMs: 1_000,
    faultEveryMs: [200, 400],
    faults: only({ 'slow-disk': 8, 'slow-link': 8, isolation: 6, split: 3, kill: 3, transfer: 3 }),
  },
  // The target of a leadership transfer starts a term, but its messages are lost.
  stuck: {
    ...DEFAULTS,
    nodes: [3],
    faultEveryMs: [150, 250],
    faults: only({ 'drop-storm': 8, transfer: 14, 'slow-disk': 3, kill: 2 }),
  },
  // A node is repeatedly lost and replaced in one step, while the others are slow.
  replacements: {
    ...DEFAULTS,
    nodes: [3],
    settings: { tickMs: 20, promotionLagEntries: 50 },
    thinkMs: [100, 200],
    durationMs: 20_000,
    faultEveryMs: [300, 600],
    faults: only({ replace: 12, 'slow-disk': 4, 'slow-link': 2, transfer: 4, isolation: 3, kill: 2 }),
  },
  // Few faults. Operators change a healthy group of four nodes between them.
  maintenance: {
    ...DEFAULTS,
    nodes: [4],
    durationMs: 2_000,
    faultEveryMs: [2_000],
    faults: only({ transfer: 1, kill: 1, replace: 1, remove: 1 }),
  },
  // Commands and events are as large as the message limits, which differ between the nodes.
  limits: {
    ...DEFAULTS,
    nodes: [3],
    stress: true,
    // A snapshot would carry a follower past an entry that never reaches it.
    snapshotEntries: [100_000],
    durationMs: 3_000,
    faults: only({ transfer: 2, kill: 1 }),
  },
  // Leaders are replaced so quickly that their entries are not yet durable.
  hasty: {
    ...DEFAULTS,
    nodes: [3],
    snapshotEntries: [5, 10, 60],
    settings: { tickMs: 10 },
    timeoutMs: 250,
    faultEveryMs: [150, 300],
    faults: only({ 'slow-disk': 8, 'slow-link': 10, isolation: 2, pause: 2, 'broken-connection': 4 }),
  },
  // Few writes, so that a node disconnected only from the leader has an up-to-date log and could be elected.
  quiet: {
    ...DEFAULTS,
    nodes: [3],
    settings: { tickMs: 20 },
    thinkMs: [1_000, 2_000],
    durationMs: 15_000,
    faultEveryMs: [500, 1_000],
    faults: only({ bridge: 10, flapping: 4, 'one-way': 4, isolation: 2 }),
  },
  // The ledger moves from node to node, under all faults.
  moves: MOVES,
  // The same with clients that reach one node each, which hosts the ledger at times.
  relays: { ...MOVES, tiedClients: 2, faults: { remove: 0, replace: 0 } },
  // One group of wallets becomes four, which move from node to node, under all faults.
  splits: SPLITS,
  // The same with mild faults, so that splits follow each other quickly, and replies are lost.
  'hand-overs': {
    ...SPLITS,
    nodes: [4],
    durationMs: 6_000,
    snapshotEntries: [60, 400, 100_000],
    faultEveryMs: [500, 1_000],
    faults: only({
      'slow-link': 3,
      'slow-disk': 6,
      'broken-connection': 10,
      transfer: 6,
      snapshot: 2,
      kill: 1,
    }),
  },
};
