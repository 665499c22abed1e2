/**
 * The first version of the semantics. Logs depend on each value and each function here, so never change one: add a
 * version, as `versions.ts` describes.
 *
 * Budgets are counts and sizes, and pauses are in log time, because all replicas must stop at the same point.
 */
import { findExcess, getCeiling } from '../../base/index.js';
import { createRandom } from './random.js';

const KIB = 1_024;
const MIB = 1_024 * KIB;
const HOUR_MS = 3_600_000;

export const VERSION_1 = {
  version: 1,

  commands: { createRandom },

  /** Whether a new group adds an offset to the indexes that it shows: see `replica/index-offset.ts`. */
  founding: { offsetsIndexes: false },

  /** Whether an import takes data that must be stored at once, such as a collection or messages: `ImportedWhole`. */
  imports: { takesWholes: false },

  /**
   * The number of due timers per machine that fire at one entry, and of items that ended sessions release there.
   * The leader appends further entries at once for the rest.
   */
  dueWork: {
    perEntry: 500,
    /** The entry of a client does only little of this work, to keep its latency low. */
    perCommand: 20,
    /** The cost of an ended session that holds nothing: every machine is still called. */
    perSession: 10,
  },

  sessions: {
    /** The sessions above the group's limit, for nodes and operators. */
    reserved: 1_000,
    /** A ticket identifies a request to open a session. This many are kept after their sessions have ended. */
    maxEndedTickets: 4_096,
    /** See `protocol/brief-sessions.ts`. */
    mayBeBrief: false,
    /** Whether IDs include the index offset, so that none returns after an import. See `IndexOffset.getSessionId`. */
    offsetsIds: false,
    /** The least distance by which a change of that offset moves the IDs. It exceeds the entries that can be pending. */
    minOffsetStep: 0,
  },

  timers: {
    /** The timers above the group's limit, for `StateMachine.scheduleReserved`. */
    reserved: 1_000,
    /** Low, because an entity encodes all its timers whenever it leaves the heap. */
    maxPerEntity: 1_000,
    /** Messages and timers may fill this multiple of a limit on timers. */
    overdraft: 4,
    /**
     * The most due timers of one machine in the mailboxes, which are in the heap. Further timers stay with their
     * owners, which may be on disk. The timers of users have their own limit: see `GroupLedger.takesTimer`.
     */
    maxWaiting: 50_000,
    /** The delay of a user's due timers for which the heap has no room. */
    postponeMs: 10_000,
  },

  messages: {
    /** The ages at which a message that delays another user may fill more of a quota, and at which it fails. */
    blocking: { overdueMs: 2_000, failsMs: 30_000 },
    /** The most mailboxes of one user that wait to retry with the full time limit, which faults had shortened. */
    maxWaitingForFullLimit: 1_000,
    /** The pause before such a retry. It starts again when another such retry of that user has had a fault. */
    fullLimitPauseMs: 5_000,
    /**
     * For each message that an entry has added, it may run this many more messages and due timers. Otherwise
     * clients could add messages faster than the group runs them.
     */
    runsPerAdded: 100,
    /** The most messages and due timers that one entry runs, without those that have waited. */
    maxRuns: 4_000,
    /** After this many hops, a chain continues at the next entry. So an endless chain cannot delay clients. */
    hopsPerEntry: 16,
    /** The largest encoded result or error that a reply can carry, and the largest value in a journal. */
    maxReplyBytes: 256 * KIB,
    /** A machine without rollback may fill this multiple of the room for dead letters: see `Attempts.attempt`. */
    reserveWithoutRollback: 2,
    /**
     * The room for dead letters whose receiver did not exist, as `weighCall` counts them. All users share one
     * room of this size, and all other callers share a second one.
     */
    maxLate: 20_000,
    /**
     * The total size of pending messages at which each kind of sender is refused, in multiples of the limit
     * `messageBytes`. All are above 1: clients can fill that limit, and their messages still need room to send more.
     */
    stopsAt: {
      /** A message whose chain is large already: probably each message of that chain sends several more. */
      largeChain: 2,
      /** A message or timer that sends to a receiver whose mailbox is large already. */
      largeMailbox: 3.5,
      /** A client. Its own limits do not count the messages of chains, so this limit applies if those fill the room. */
      client: 3.75,
      /** Any other message or timer, and the messages that arrive from another part of a split group. */
      accepted: 4,
      /** A relay: a message that sends only one further message, and so does not raise their number. */
      relay: 4.25,
    },
    /** A chain or a mailbox is large above this part of the limit `messageBytes`. */
    largeFraction: 1 / 64,
    /** While the first message for a receiver waits, clients may queue this part of the limits after it. */
    waitingFraction: 0.1,
    /**
     * Clients may queue this fraction of the limits for paused machines. Until the pause ends, these messages
     * do not count against the limits for other machines. It is below 1, so that those machines have room
     * afterwards too.
     */
    pausedFraction: 0.5,
    /**
     * A user with at most this fraction of the limit `messages` pending may still send to a waiting or paused
     * receiver whose room other users have filled. The ledger limits the sum over all users.
     */
    modestFraction: 0.001,
  },

  /** A range is a `sendEach` message, which reaches its entities in steps: see `messages/ranges.ts`. */
  ranges: {
    /** The work of all ranges at one entry, counted in commands. A client's command waits for about one such round. */
    roundBudget: 32,
    /** Reading one row of a range counts as this much, and so does the start of a step. */
    rowCost: 1 / 4,
    /** A command counts this much more for each entry that its entity has in any index. */
    entryCost: 1 / 16,
    rowsPerStep: 15,
    /** A step sends only one message if a batch would take its user above this part of the quota `messages`. */
    batchFraction: 1 / 4,
    /** A step also sends only one message if the arguments are larger than this. */
    maxBatchArgumentBytes: KIB,
    /** Ranges wait while this part of the limit `messages` is on its way to other parts of a split group. */
    outgoingFraction: 0.05,
    /** A group keeps the results of this many ranges of operators, for `decoraft machine each`. */
    maxEnded: 100,
  },

  events: {
    /** Messages and timers wait at this multiple of a sink's limits, so that clients cannot take all their room. */
    overdraft: 2,
    /** This many named subscriptions may each use the limits in full. More subscriptions share that total. */
    fullShares: 4,
    /** Whether digests and quotas take an event from a walk over its value, instead of its encoding: `event-walk.ts`. */
    areWalked: false,
  },

  quotas: {
    findExcess,
    getCeiling,
    /**
     * After this many runs of one kind of deferred work (timers and messages, or `sessionEnded()`), a user
     * waits for a `user-turns` entry. At most 255: snapshots store a byte.
     */
    runsPerTurn: 32,
    /**
     * The multiple of a quota that a command may fill, by its cause. Messages and timers are already
     * accepted, so they need room to finish. A command that cleans up must still run after that.
     */
    stopsAt: { client: 1, message: 2, timer: 2, lightMessage: 3, cleanup: 4 },
    /** A `lightMessage` is within `hops` of its chain's start, and adds at most these amounts per KiB of its size. */
    light: { hops: 4, bytes: 4 * KIB, messages: 4, others: 1 },
    /** See `quotas/debts.ts`. */
    debts: {
      /** The multiple of a quota above which a user cannot send each kind of message: see `getShortOverdraft`. */
      stopsAt: { ordinary: 1, empty: 2, harmless: 2.5 },
      /** The multiple of a user's share of a common limit that stops short messages. Below `quotas.stopsAt.message`. */
      shortStopsAtShare: 1.1,
      /** The most encoded arguments of a short message, including the key of its receiver. */
      shortBytes: 256,
    },
    /** The size limit of a command and of an entity: this fraction of the quota `machineBytes`, or the minimum. */
    pieces: { minBytes: 8 * MIB, quotaFraction: 1 / 16 },
    /** The most heap that a message or timer takes per unit of `weighCall`, even as a dead letter. */
    callBytes: 2 * KIB,
    /**
     * A user whose data is above its quota may still have this many small messages, which may delete data. Timers
     * and messages may also take a user to this many, however low the limit `messageBytes` is.
     */
    messagesAboveQuota: 16,
    /** Extra messages, however low a user's quota is, for a cascade: `sendEach` commands that call `sendEach` again. */
    cascadeReserve: 256,
  },

  /** See `store/entities/meter.ts`. */
  entityMeters: {
    /** A command's allowance is the growth of an entity that it may be charged for. This is its fixed part. */
    commandBytes: 384,
    /** The further allowance for each byte of a command's arguments. */
    argumentFactor: 4,
    /** An entity is measured when the allowances reach this part of its size. */
    unmeasuredFraction: 1 / 16,
    /** A large entity is measured earlier, when the allowances reach this many bytes. */
    maxUnmeasuredBytes: 32 * KIB,
    maxUnmeasuredMs: 1_000,
    /** Above this part of the quota `storedBytes`, each command is measured. */
    exactFraction: 0.5,
  },

  /** See `features/space/machine-meters.ts`. */
  machineMeters: {
    /** The estimate for a command that is not observed, in addition to its arguments. */
    commandBytes: 128,
    /** The state is weighed again after one command per this many values, so the cost per command stays constant. */
    valuesPerCommand: 4,
    minCommands: 64,
    /** Without enough commands, a changed machine is weighed at this pace: about a thousandth of the time. */
    valuesPerMs: 10,
    minPauseMs: 1_000,
    /** A user above this fraction of its quota may be waiting for freed room to show, so weighing becomes urgent. */
    urgentFraction: 0.5,
    /** Replaces `valuesPerMs` while weighing is urgent. */
    urgentValuesPerMs: 100,
    /** Above this multiple of a user's quota, each of its commands weighs the whole state. */
    exactOverdraft: 2.5,
  },

  releases: {
    /** The releases of each application that a group remembers, with the arguments of their machines. */
    maxKept: 4,
  },

  /**
   * A sweep migrates stored data or builds indexes, in rounds. A command waits for at most one round. The
   * budget of a round counts rows of tables, and a large row counts as several.
   */
  sweeps: {
    /** Visiting an entity counts as `instanceCost` rows. */
    slow: { budget: 40, instanceCost: 2, intervalMs: 100 },
    /** For rows of tables, failed entities, and the first round of an index build, which ends most builds. */
    fast: { budget: 200, instanceCost: 2, intervalMs: 20 },
    /** For the later rounds of an index build. Each command waits for about one round. */
    build: { budget: 200, instanceCost: 7, intervalMs: 20 },
  },

  /** The limits of `ref`, for one command or query with all its nested calls. */
  nestedCalls: { maxRead: 1_000, maxChanged: 100, maxDepth: 8 },

  indexes: {
    maxValueBytes: 1_000,
    /** The most keys of one entity in one index. */
    maxKeys: 1_000,
  },

  /** The work of one page of a table or an index, in entries. See `store/pages/page-scan.ts`. */
  pages: {
    /** A page that skips nothing reaches its `limit` or its size before this. */
    maxScanned: 2_000,
    /** A large entry counts as one more entry for each multiple of this size. */
    bytesPerEntry: KIB,
    /** The cost of a nested call in a predicate. A page then stays well below `nestedCalls.maxRead`. */
    callCost: 10,
    maxPrefixes: 16,
    /** An intersection reads this many entries after each jump, because the next few are cheap. */
    entriesPerJump: 8,
  },

  tables: {
    /** The limits of one command, across all its tables. Its writes stay in memory until it has succeeded. */
    maxWrites: 10_000,
    maxWrittenBytes: 16 * MIB,
    /** Limits the memory of one call of `range`: 1,000 rows of the largest size would take a gigabyte. */
    maxRangeBytes: 16 * MIB,
    /** The most rows of cleared tables that one round deletes, for each machine. */
    deletedRowsPerRound: 1_000,
    /** A round ends when its rows reach this size, even if it could take more rows. */
    bytesPerRound: MIB,
    /** Visiting a directory, which lists the tables of one instance, counts as this many rows of a round. */
    directoryCost: 4,
    roundIntervalMs: 20,
  },

  /** A journal keeps the version under which it was created: see `Journal.semanticsVersion`. */
  workflows: {
    /** The limits of a journal. `USAGE` in `journal.ts` lists their effects. */
    maxSteps: 2_000,
    maxBytes: 4 * MIB,
    /** A step keeps arguments up to this size for operators. Larger arguments would soon fill the journal. */
    smallValueBytes: 4 * KIB,
    /** The most parts of one `all` or `race` that run at once. */
    maxRunningParts: 1_000,
    /** The bounds of the pause after which a run looks for a missing machine or command again. */
    minRetryMs: 100,
    maxRetryMs: HOUR_MS,
    serviceDefaults: {
      timeoutMs: 30_000,
      backoffMs: 200,
      maxBackoffMs: 60_000,
      maxAttempts: Infinity,
      isCancellable: false,
    },
    /**
     * Whether a paused run continues by itself when its last blocked step receives an outcome. No replay of a journal
     * depends on this rule, so the version of the group applies.
     */
    resumesAfterLateOutcome: false,
  },

  idempotencyKeys: {
    maxAgeMs: 24 * HOUR_MS,
    /** A younger key is never removed to make room: its principal must wait instead. */
    minAgeMs: 5 * 60_000,
    maxBytes: 128 * MIB,
    /** With less free room than this, a command also removes the keys of other principals. */
    lowBytes: 8 * MIB,
    /** A command also removes the keys of other principals when users have filled this fraction of their room. */
    crowdedFraction: 0.9,
    maxResultBytes: 16 * KIB,
    /** The most keys that one command removes. They free more than the largest result takes. */
    maxRemovals: 128,
  },

  splits: {
    /** The keys that one step visits, when it copies entities to the child group or purges them from the parent. */
    keysPerStep: 500,
    /** Higher than `keysPerStep`, so that a copy keeps up with the commands between two steps. */
    changesPerStep: 4_096,
    /** A step stops adding changed entities at this size of the queue, and other entities at twice that. */
    stepBytes: 256 * KIB,
    /** A step stops adding changed rows at this size of the queue. */
    rowChangeBytes: 4 * MIB,
    rowsPerItem: 1_000,
    /** A step ends after this many reads that have found rows which stay in the parent, and so are not copied. */
    skippingReadsPerStep: 8,
    /** With more changes, the hand-over waits: every replica holds the queue in memory, and moved keys wait for it. */
    handOverBytes: 64 * MIB,
    /** With more changed entities or rows, the copy starts again, because its child is probably down. */
    maxChanged: 100_000,
    purgeIntervalMs: 20,
    /** The pause between two reviews of the users' backlogs, unless a backlog has grown. */
    reviewMs: 100,
    /** The time for which the root lets its descendants stay frozen for a switch. Far below the deadline of a call. */
    maxFreezeMs: 2_000,
  },

  /** The pace at which the rows of a removed machine are deleted. */
  removals: {
    rowsPerRound: 1_000,
    bytesPerRound: MIB,
    roundIntervalMs: 20,
  },

  erasures: {
    /** The fingerprints that a group keeps of its latest erasures. They take about 10 MB of heap. */
    maxFingerprints: 100_000,
    /** Erasures within this fraction of the grace time share one sweep, because each sweep visits all sessions. */
    sharedSweepFraction: 0.1,
    /** The failures of `beforeErasure()` that a group keeps for repeated requests. */
    maxFailedCleanups: 1_000,
  },

  /** The limits of a value that an operator edits. */
  edits: {
    /** The sum of its parts, characters and bytes. */
    maxSize: 20_000,
    maxDepth: 32,
  },
};
