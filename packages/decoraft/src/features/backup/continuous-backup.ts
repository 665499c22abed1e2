import {
  type Archive,
  assertKey,
  type BackupSource,
  getMaxBackupAgeMs,
  openArchive,
  Uploader,
  UploadLimits,
} from './archive/index.js';
import { BackupPeers, type PeerGroup } from './backup-peers.js';
import {
  type Clock,
  DecoraftError,
  is,
  parseOptions,
  stableHash,
  withTimeout,
} from '../../toolkit/base/index.js';
import { fetchGroupInfo, type GroupMeters, type RaftNode } from '../../toolkit/host/index.js';
import {
  type Finding,
  type BackupState,
  DEFAULT_GROUP,
  getNodeName,
  type GroupInfo,
} from '../../toolkit/protocol/index.js';
import { toIndex } from '../../toolkit/raft/index.js';
import type { Method } from '../../toolkit/rpc/index.js';
import type { FeaturePart, LogCopy, Metrics } from '../../toolkit/server/index.js';
import type { NodeLog, ObjectStore } from '../../toolkit/storage/index.js';
import type { FileTarget } from '../files/index.js';

/** The continuous backup of all groups of a node. Must be the same on all nodes. */
export interface BackupOptions {
  /**
   * `s3://BUCKET/PREFIX`, `file:///DIRECTORY`, or a store of your own. S3 uses `AWS_REGION`,
   * `AWS_ENDPOINT_URL` and the credentials of AWS's own tools: keys, a profile or a role. The last two need
   * the package `@aws-sdk/credential-provider-node`. Default:
   * `DECORAFT_BACKUP`.
   */
  readonly to?: string | ObjectStore;
  /**
   * Encrypts the backup: at least 32 random characters, without which nothing can be restored. Commas
   * separate keys, and white space is ignored around a key and refused within one. The first key encrypts and
   * all decrypt. Uploads fail while no key opens the existing backup. Default: `DECORAFT_BACKUP_KEY`.
   */
  readonly key?: string | readonly string[];
  /** Milliseconds between two uploads of new entries; 1,000 by default. An idle group uploads none. */
  readonly intervalMs?: number;
  /** Every moment within this many milliseconds stays restorable; 7 days by default. */
  readonly retentionMs?: number;
  /**
   * A snapshot is uploaded when the last one is this many milliseconds old and entries have followed it; 24
   * hours by default, and at most `retentionMs`. Many entries cause one earlier.
   */
  readonly snapshotIntervalMs?: number;
  /**
   * Approximate disk space in bytes for entries that are only kept until they are uploaded, for all groups of
   * the node together; 1 GiB by default. Beyond it they are dropped, and the backup has a gap.
   */
  readonly maxBacklogBytes?: number;
}

/** An older backup is a problem, even if no upload has failed. */
const HIGH_BACKUP_AGE_MS = 60_000;
/** After an outage, the deletions need some time to catch up. */
const MAX_OVERDUE_MS = 3 * 3_600_000;
const DAY_MS = 86_400_000;
/** Time for the last uploads of a node that no longer leads. */
const FLUSH_TIMEOUT_MS = 2_000;
const LEADER_TIMEOUT_MS = 1_000;
/** A failure that continues is logged again after this time. */
const LOG_INTERVAL_MS = 60_000;

const STEPS = {
  upload: 'upload the backup',
  verification: 'verify the backup',
  inspection: 'look for gaps in the backup',
  retention: 'delete expired backups',
} as const;

const OPTIONS = is.options<BackupOptions>(
  {
    to: is.either(
      's3://BUCKET/PREFIX or file:///DIRECTORY, here or in DECORAFT_BACKUP',
      is.text,
      is.withMethod('put'),
    ),
    // An error of `parseOptions` would show the value.
    key: is.checkedLater,
    intervalMs: is.withDefault(is.delayMs, 1_000),
    retentionMs: is.withDefault(is.integer(1), 7 * DAY_MS),
    snapshotIntervalMs: is.withDefault(is.integer(1), DAY_MS),
    maxBacklogBytes: is.withDefault(is.integer(0), 2 ** 30),
  },
  ['to'],
);

/** The part of a backup that the groups of a server share. */
interface Destination extends Required<BackupOptions> {
  readonly archive: Archive;
  readonly limits: UploadLimits;
  /** Bytes that each group has kept for the backup at its last compaction. */
  readonly backlogs: Map<GroupBackup, number>;
  main?: PeerGroup;
}

/** By server, then by options. */
const destinations = new WeakMap<object, WeakMap<BackupOptions, Destination>>();

function getDestination(server: object, clock: Clock, given: BackupOptions): Destination {
  const known = destinations.get(server) ?? new WeakMap<BackupOptions, Destination>();
  destinations.set(server, known);
  if (known.has(given)) return known.get(given)!;
  const { to = process.env['DECORAFT_BACKUP']?.trim() || undefined } = given;
  const options = parseOptions('backup', OPTIONS, { ...given, to }) as Required<BackupOptions>;
  const keys = [given.key ?? 'default'].flat();
  if (keys.length === 0 || keys.some((key) => typeof key !== 'string'))
    throw new DecoraftError('InvalidArgument', 'backup: key must be a string, or a list of at least one');
  // S3 and directories respond in real time, also to a node in virtual time.
  const archive = openArchive(options.to, { key: given.key, ...(typeof to !== 'string' && { clock }) });
  known.set(given, { ...options, archive, limits: new UploadLimits(), backlogs: new Map() });
  return known.get(given)!;
}

/**
 * The continuous backup of one group on one node. Uploads while the node leads. In every role, keeps the
 * entries that are not uploaded yet in the log, so that the next leader can continue without a gap.
 */
export class GroupBackup implements FeaturePart, LogCopy {
  readonly logCopy = this;
  /** Failed uploads, verifications and deletions of this node. */
  errorCount = 0;
  readonly #group: PeerGroup;
  readonly #peers: BackupPeers;
  readonly #meters: GroupMeters;
  readonly #destination: Destination;
  /** A held copy uploads nothing, because its variables may name the location of its original. */
  readonly #isHeld: () => boolean;
  #uploader: Uploader | undefined;
  /** The last uploads of earlier terms. */
  #finishing: Promise<unknown> = Promise.resolve();
  /** The last uploaded entry, as far as this node is informed. */
  #index = 0;
  /** Monotonic time at which the backup was last known to be complete; at first and after a loss, the start. */
  #completeAtMs: number;
  readonly #startedAtMs: number;
  /** Why the uploads of this node fail. */
  #error: DecoraftError | undefined;
  /** Why the leader's backup is incomplete. */
  #leaderProblem: string | undefined;
  readonly #loggedAtMs = {
    upload: -Infinity,
    verification: -Infinity,
    inspection: -Infinity,
    retention: -Infinity,
  };

  /** @throws DecoraftError `InvalidArgument` for invalid options or missing credentials. */
  constructor(
    group: PeerGroup,
    {
      clock,
      isHeld,
      meters,
      server,
    }: { clock: Clock; isHeld: () => boolean; meters: GroupMeters; server: object },
    options: BackupOptions,
  ) {
    this.#group = group;
    this.#meters = meters;
    this.#isHeld = isHeld;
    this.#destination = getDestination(server, clock, options);
    this.#peers = new BackupPeers(group, this.#destination);
    if (group.group === DEFAULT_GROUP) this.#destination.main = group;
    this.#completeAtMs = this.#startedAtMs = clock.monotonicMs();
  }

  get methods(): readonly Method[] {
    return this.#peers.methods;
  }

  /** The location of the archive, for administrators. */
  get url(): string {
    return this.#destination.archive.url;
  }

  get maxAgeMs(): number {
    return getMaxBackupAgeMs(this.#destination);
  }

  get overdueMs(): number {
    return this.#uploader?.overdueMs ?? 0;
  }

  get otherHistories(): readonly string[] {
    // A held copy has no history, so all that its location has belongs to others.
    return this.#isHeld() ? [this.url] : (this.#uploader?.otherHistories ?? []);
  }

  get fileTarget(): FileTarget | undefined {
    return this.#uploader?.fileTarget;
  }

  get archive(): Archive {
    return this.#destination.archive;
  }

  /** Rejects if this node would add objects with another format or key than those of its cluster. */
  async assertWritable(): Promise<void> {
    await this.archive.assertKnownFormat(this.#group.group);
    await assertClusterKey(this.#destination);
  }

  /** Does not name the location, because every client may read it. */
  get state(): BackupState {
    const { node, ports } = this.#group;
    const own = this.#error ? describeFailure(this.#error) : this.#uploader?.problem;
    const uploading = node?.isLeader ? (own ?? this.#describeOverdue()) : this.#leaderProblem;
    const problem = this.#isHeld() ? 'a held copy uploads nothing' : uploading;
    return {
      index: this.#uploader?.index ?? this.#index,
      ageMs: Math.round(ports.clock.monotonicMs() - this.#completeAtMs),
      ...(problem && { problem }),
    };
  }

  /** Returns the leader's {@link state}, or the last known one if it does not respond within a second. */
  async readState(): Promise<BackupState> {
    const { node, ports, service } = this.#group;
    const address = node?.leaderAddress;
    if (!node || node.isLeader || address === undefined) return this.state;
    const leader = { address, service, timeoutMs: LEADER_TIMEOUT_MS };
    const info = await fetchGroupInfo(ports, leader).catch(() => undefined);
    if (info?.cluster !== node.cluster) return this.state;
    const { backup, id } = info;
    this.#leaderProblem = backup
      ? backup.problem
      : `the leader ${id} lacks the option backup; set it on all nodes`;
    if (backup) {
      this.#index = Math.max(this.#index, backup.index);
      const atMs = ports.clock.monotonicMs() - backup.ageMs;
      this.#completeAtMs = backup.problem ? atMs : Math.max(this.#completeAtMs, atMs);
    }
    return this.state;
  }

  async readIndex(): Promise<number> {
    return (await this.readState()).index;
  }

  findProblems(): readonly Finding[] {
    if (this.#isHeld()) return [];
    const { ageMs } = this.state;
    // The age begins at the start of the node, although the group may have no backup at all.
    const awaitsFirst = this.#uploader !== undefined && this.#completeAtMs === this.#startedAtMs;
    const isOld = awaitsFirst || ageMs > HIGH_BACKUP_AGE_MS;
    const messages = {
      'backup-behind': this.#error
        ? describeFailure(this.#error)
        : isOld && `incomplete for ${Math.round(ageMs / 1_000)} s`,
      'backup-incomplete': this.#uploader?.problem,
      'backup-overdue':
        this.#describeOverdue() ?? (this.overdueMs > MAX_OVERDUE_MS && 'expired data remains'),
    } as const;
    return Object.entries(messages).flatMap(([code, message]) =>
      message ? { code: code as keyof typeof messages, message: `backup: ${message}` } : [],
    );
  }

  async measure(out: Metrics): Promise<void> {
    if (!this.#group.node) return;
    const { ageMs } = await this.readState();
    out.gauge('decoraft_backup_age_seconds', 'Age of the continuous backup.', ageMs / 1_000);
    out.gauge(
      'decoraft_backup_overdue_seconds',
      'Delay of the deletion of old backups, on the leader.',
      this.overdueMs / 1_000,
    );
    out.gauge('decoraft_backup_other_histories', 'Backups by other clusters.', this.otherHistories.length);
    out.counter('decoraft_backup_errors_total', 'Failed uploads, checks and deletions.', this.errorCount);
  }

  describe(node: RaftNode): Partial<GroupInfo> {
    return node.isLeader ? { backup: this.state } : { expectsBackup: true };
  }

  leadershipChanged(): void {
    const { log, node } = this.#group;
    const previous = this.#uploader;
    if (previous) {
      this.#index = Math.max(this.#index, previous.index ?? 0);
      const finishing = this.#flush(previous).then(() => previous.stop());
      this.#finishing = this.#finishing.then(() => finishing);
    }
    this.#error = undefined;
    this.#uploader = node?.isLeader && log && !this.#isHeld() ? this.#startUploader(node, log) : undefined;
  }

  /** Starts the uploads of a copy that an operator has resumed. */
  maintain(node: RaftNode): void {
    if (node.isLeader && !this.#uploader && !this.#isHeld()) this.leadershipChanged();
  }

  /** Uploads what this node has applied as leader. Waits at most 2 s. */
  async flush(): Promise<void> {
    await Promise.all([this.#finishing, this.#uploader && this.#flush(this.#uploader)]);
  }

  async close(): Promise<void> {
    await this.#finishing;
    this.#destination.backlogs.delete(this);
  }

  /** Returns the index up to which the log may be compacted, instead of `through`. */
  async limitCompaction(through: number): Promise<number> {
    const { backlogs, maxBacklogBytes } = this.#destination;
    const log = this.#group.log!;
    const kept = Math.max((await this.readState()).index, log.firstIndex() - 1);
    backlogs.delete(this);
    if (kept >= through) return through;
    const bytes = await measureEntries(log, kept, through);
    if ([...backlogs.values()].reduce((sum, other) => sum + other, bytes) > maxBacklogBytes) return through;
    backlogs.set(this, bytes);
    return kept;
  }

  #describeOverdue(): string | undefined {
    const error = this.#uploader?.retentionError;
    if (!error || this.overdueMs === 0) return undefined;
    return `expired data remains, because deletions fail with ${error.code}; read the log of the leader`;
  }

  async #flush(uploader: Uploader): Promise<void> {
    const { clock, logger } = this.#group.ports;
    await withTimeout(clock, FLUSH_TIMEOUT_MS, uploader.flush(), () => new Error('timed out')).catch(() => {
      logger.log('info', 'left the last entries to the backup of the next leader');
      uploader.stop();
    });
  }

  #startUploader(node: RaftNode, log: NodeLog): Uploader {
    const { group, ports } = this.#group;
    const { clock, logger } = ports;
    const uploader = new Uploader({
      ...this.#destination,
      ...ports,
      archive: this.archive.acceptingPlain(),
      source: createSource(group, node, log, this.#destination, this.#peers),
      onComplete: (atMs) => {
        this.#completeAtMs = Math.max(this.#completeAtMs, atMs);
        this.#meters.lastBackupMs = clock.now() - (clock.monotonicMs() - atMs);
        if (this.#error) logger.log('info', 'the backup is complete again');
        this.#error = undefined;
      },
      onLost: (error) => {
        this.errorCount += 1;
        this.#error = error;
        this.#completeAtMs = this.#startedAtMs;
        logger.log('error', 'the backup cannot be restored; uploading a new snapshot', {
          reason: error.message,
        });
      },
      onError: (step, error) => {
        if (uploader !== this.#uploader) return;
        this.errorCount += 1;
        if (step === 'upload') this.#error = error;
        if (clock.monotonicMs() < this.#loggedAtMs[step] + LOG_INTERVAL_MS) return;
        this.#loggedAtMs[step] = clock.monotonicMs();
        logger.log('error', `could not ${STEPS[step]}; retrying`, { reason: error.message });
      },
    });
    return uploader;
  }
}

function describeFailure({ code }: DecoraftError): string {
  const hint = code === 'Unauthenticated' ? 'check DECORAFT_BACKUP_KEY, and ' : '';
  return `uploads fail with ${code}; ${hint}read the log of the leader`;
}

async function assertClusterKey({ archive, main }: Destination, signal?: AbortSignal): Promise<void> {
  // A location that has lost its objects, such as a volume that is not mounted, cannot show that they were encrypted.
  const known = main?.log?.owner.backup;
  if (known?.isEncrypted && known.location === stableHash(archive.url) && !archive.hasKey) {
    const message = `the backup in ${archive.url} was encrypted; set DECORAFT_BACKUP_KEY to its key, or choose a new location`;
    throw new DecoraftError('Unauthenticated', message);
  }
  await assertKey(archive.acceptingPlain(), main?.node?.members.clusterId, signal);
}

function createSource(
  group: string,
  node: RaftNode,
  log: NodeLog,
  destination: Destination,
  peers: BackupPeers,
): BackupSource {
  const { members, replica } = node;
  return {
    group,
    nodeId: getNodeName(node.id),
    log,
    read: () => ({
      clusterId: members.clusterId,
      appliedIndex: node.containment.completeIndex,
      appliedTimeMs: replica.time,
      retiredIndex: Math.max(replica.upgrades.history.retiredIndex, node.verification.unrepeatableIndex),
      disks: listDisks(node),
    }),
    getMainDisks() {
      const { main } = destination;
      return [...new Set([...(main?.log ? [main.log.diskId] : []), ...listDisks(main?.node)])];
    },
    isLeader: () => node.isLeader,
    assertKey: (signal) => assertClusterKey(destination, signal),
    fetchEntries: (first, last) => peers.fetchEntries(first, last),
    inspectLocation: (history, writer) => peers.findProblem(history, writer),
    now: () => node.logClock.now(),
    async linearize() {
      await node.reads.linearize();
      const { appliedIndex } = replica;
      // A verdict that was read ahead is committed, so the next read waits for it.
      while (node.containment.completeIndex < appliedIndex) await node.reads.linearize();
    },
    takeSnapshot: () => node.snapshots.take(),
    takeQuietSnapshot: () =>
      node.copyGuard.saveCompared(() => node.snapshots.renew().then(() => log.snapshot()!.index)),
    approveSnapshot: (index) => node.copyGuard.approve(index),
  };
}

function listDisks(node: RaftNode | undefined): readonly number[] {
  return node?.members.all.map(({ disk }) => disk).filter((disk) => disk > 0) ?? [];
}

/** Estimates the size of the entries after `after` up to `through`, without reading them from a disk. */
async function measureEntries(log: NodeLog, after: number, through: number): Promise<number> {
  const usage = await log.measureUsage?.().catch(() => undefined);
  if (usage) return (usage.logBytes * (through - after)) / (log.lastIndex() + 1 - log.firstIndex());
  const from = Math.max(after + 1, log.firstIndex());
  const entries = from > through ? [] : log.entries(toIndex(from), toIndex(through + 1), Infinity);
  return entries.reduce((sum, { data }) => sum + data.length, 0);
}
