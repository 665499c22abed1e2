import {
  type Clock,
  DecoraftError,
  hasCode,
  NO_BYTES,
  retry,
  systemClock,
  systemRandom,
} from '../../base/index.js';
import { listMembers, type RaftNode } from '../../host/index.js';
import { DEFAULT_GROUP, groupServiceName } from '../../protocol/index.js';
import type { LogStore, StoredSnapshot } from '../../raft/index.js';
import {
  ChannelPool,
  type ClientCredentials,
  type Dialer,
  type Method,
  methodId,
  type Service,
  serviceId,
} from '../../rpc/index.js';
import {
  assertPathIsFree,
  type BackupDescription,
  encodeBackupHeader,
  isBackupFile,
  openBackupFile,
  readBackupHeader,
  writeBackupFile,
} from '../../storage/index.js';
import type { GroupLifecycle } from '../group/group-lifecycle.js';

/** Name of the server stream that serves backups. Never rename it. */
export const BACKUP_METHOD = 'backup';

/** Maximum size of a stream item. The reader's credit limits how much is in flight. */
const MAX_ITEM_BYTES = 64 * 1024;
/** Interval of the empty items sent while a large snapshot is being taken. */
const PROGRESS_INTERVAL_MS = 1_000;

/** The group whose backups are served. */
type BackedUpGroup = Pick<GroupLifecycle, 'group' | 'log' | 'meters' | 'ports' | 'servingNode'>;

/**
 * Serves backups from any node, as part of the group's service. The stream has the content of a backup file:
 * the header, then the data in items of up to 64 KiB. Empty items may come first; they show that the snapshot
 * is still being taken.
 *
 * A backup includes everything acknowledged to any client before the call: this node confirms the leader's
 * commit index (§6.4), applies up to it and takes a snapshot. It then streams the snapshot file at the
 * caller's pace, so a slow caller costs no memory and delays no command.
 */
export class BackupService implements Service {
  readonly methods: readonly Method[];
  readonly #group: BackedUpGroup;

  constructor(group: BackedUpGroup) {
    this.#group = group;
    this.methods = [
      {
        kind: 'stream',
        name: BACKUP_METHOD,
        access: ['admin'],
        handle: (_, { signal }) => this.#stream(signal),
      },
    ];
  }

  async *#stream(signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const { log, ports, servingNode: node } = this.#group;
    if (!node || !log)
      throw new DecoraftError(
        'Unavailable',
        'cannot take a backup: the node has not started or is out of service',
      );
    const preparing = takeCurrentSnapshot(node, log, signal);
    try {
      while (await this.#isPending(preparing)) yield NO_BYTES;
      const snapshot = await preparing;
      // After the snapshot, because a split may begin in the meantime.
      if (node.replica.shard.hasNeighbours) {
        const message = `the group ${this.#group.group} is split, so a backup file of it would be incomplete and could not be restored; use the continuous backup (DECORAFT_BACKUP)`;
        throw new DecoraftError('InvalidArgument', message);
      }
      const { checksum, dataBytes, index, term } = snapshot;
      yield encodeBackupHeader({
        index,
        term,
        timeMs: Math.floor(ports.clock.now()),
        dataBytes,
        checksum,
        clusterId: node.members.clusterId,
        nodeId: node.id,
        members: listMembers(node.members, snapshot.configuration),
      });
      for await (const chunk of snapshot.chunks()) {
        for (let at = 0; at < chunk.length; at += MAX_ITEM_BYTES)
          yield chunk.subarray(at, at + MAX_ITEM_BYTES);
      }
      this.#group.meters.lastBackupMs = ports.clock.now();
    } finally {
      // The caller may disconnect before the snapshot is ready.
      void preparing.then((snapshot) => snapshot.close()).catch(() => undefined);
    }
  }

  /** Whether `work` is still pending after the progress interval. */
  #isPending(work: Promise<unknown>): Promise<boolean> {
    return new Promise((resolve) => {
      const timer = this.#group.ports.clock.after(PROGRESS_INTERVAL_MS, () => resolve(true));
      const settled = (): void => {
        timer.cancel();
        resolve(false);
      };
      work.then(settled, settled);
    });
  }
}

/** Returns a snapshot with everything acknowledged before the call. */
async function takeCurrentSnapshot(
  node: RaftNode,
  log: LogStore,
  signal: AbortSignal,
): Promise<StoredSnapshot> {
  await node.linearize();
  const minIndex = node.replica.appliedIndex;
  signal.throwIfAborted();
  if ((log.snapshot()?.index ?? 0) < minIndex) await node.takeSnapshot();
  const snapshot = await log.readSnapshot();
  if (snapshot && snapshot.index >= minIndex) return snapshot;
  await snapshot?.close();
  throw new DecoraftError('Unavailable', `the snapshot of index ${minIndex} no longer exists; retry`);
}

export interface InspectBackupOptions {
  /** Also verifies the checksum of all data. By default, only the header is read. */
  readonly verify?: boolean;
  readonly onProgress?: (progress: { readonly doneBytes: number; readonly totalBytes: number }) => void;
}

/** Content of an inspected file. */
export type BackupInspection =
  | { readonly kind: 'backup'; readonly description: BackupDescription; readonly isVerified: boolean }
  | { readonly kind: 'damaged-backup'; readonly reason: string }
  /** Created by a newer release. */
  | { readonly kind: 'not-understood'; readonly reason: string }
  | { readonly kind: 'no-backup' };

/** Inspects a backup without changing it. @throws DecoraftError For file system errors. */
export async function inspectBackup(
  path: string,
  { onProgress, verify = false }: InspectBackupOptions = {},
): Promise<BackupInspection> {
  try {
    if (!(await isBackupFile(path))) return { kind: 'no-backup' };
    const backup = await openBackupFile(path);
    try {
      const { description } = backup;
      const totalBytes = description.dataBytes;
      let doneBytes = 0;
      if (verify) {
        for await (const chunk of backup.chunks()) {
          doneBytes += chunk.length;
          onProgress?.({ doneBytes, totalBytes });
        }
      }
      return { kind: 'backup', description, isVerified: verify };
    } finally {
      await backup.close();
    }
  } catch (thrown) {
    const error = DecoraftError.from(thrown);
    if (error.code === 'Corrupted') return { kind: 'damaged-backup', reason: error.message };
    if (error.code === 'Unimplemented') return { kind: 'not-understood', reason: error.message };
    throw error;
  }
}

/** A cluster with authentication requires credentials with the role `admin`. */
export interface TakeBackupOptions extends ClientCredentials {
  /** Addresses of members, `host:port`. The first that can serve the backup is used. */
  readonly from: readonly string[];
  /** Path of the new file. Must not exist. */
  readonly to: string;
  readonly group?: string;
  /** Called as data arrives, with the address of the serving node. */
  readonly onProgress?: (progress: BackupProgress) => void;
  /** Cancels the operation and removes partial files. */
  readonly signal?: AbortSignal;
  /** Connects to the nodes; uses WebSockets by default. */
  readonly transport?: Dialer;
}

export interface BackupProgress {
  readonly address: string;
  readonly description: BackupDescription;
  readonly doneBytes: number;
}

const CONNECT_TIMEOUT_MS = 5_000;
/** Time without data after which another node is tried. */
const ITEM_TIMEOUT_MS = 30_000;
/** Retries during an election end after this time. Each starts with the first address. */
const MAX_ELECTION_MS = 15_000;
const ELECTION_RETRY_MS = 250;
const BACKOFF = { baseMs: 50, maxMs: 500 } as const;

/**
 * Takes a backup of a running cluster, with everything acknowledged to any client before the call. Any node
 * can serve it, and the cluster keeps running. The file is written completely, flushed and verified, or not
 * at all.
 *
 * @throws DecoraftError `InvalidArgument` if the file exists or the group is split, `Unavailable` with the
 *   last reason if no address served the backup, `DiskFull`, `PermissionDenied`, `DiskFailed`; the signal's
 *   reason.
 */
export async function takeBackup(options: TakeBackupOptions): Promise<BackupDescription> {
  const { from, secret, tls, to, token, transport } = options;
  if (from.length === 0) throw new DecoraftError('InvalidArgument', 'a backup needs the address of a node');
  const channels = new ChannelPool({
    clock: systemClock,
    random: systemRandom,
    backoff: BACKOFF,
    secret,
    tls,
    token,
    transport,
  });
  try {
    await assertPathIsFree(to);
    return await retryDuringElection(() => downloadFromAny(channels, options), options.signal);
  } catch (thrown) {
    if (options.signal?.aborted) throw options.signal.reason;
    throw DecoraftError.from(thrown);
  } finally {
    channels.close();
  }
}

/** Retries during elections: only a leader knows what is committed. */
function retryDuringElection<Result>(work: () => Promise<Result>, signal?: AbortSignal): Promise<Result> {
  const endMs = systemClock.monotonicMs() + MAX_ELECTION_MS;
  const getDelayMs = (thrown: unknown): number | undefined => {
    const isElection = hasCode(DecoraftError.from(thrown).cause, 'NoLeader', 'NotLeader');
    return isElection && systemClock.monotonicMs() <= endMs ? ELECTION_RETRY_MS : undefined;
  };
  return retry(work, { clock: systemClock, signal, getDelayMs });
}

async function downloadFromAny(
  channels: ChannelPool,
  options: TakeBackupOptions,
): Promise<BackupDescription> {
  let reason: DecoraftError | undefined;
  for (const address of options.from) {
    try {
      return await download(address, channels, options);
    } catch (thrown) {
      options.signal?.throwIfAborted();
      reason = DecoraftError.from(thrown);
      if (!mayServeElsewhere(reason)) throw reason;
    }
  }
  if (reason?.code === 'Unauthenticated') throw reason;
  const message = `none of ${options.from.join(', ')} served a backup: ${reason?.message ?? 'no reason'}`;
  throw new DecoraftError('Unavailable', message, { cause: reason });
}

/** Whether another node may succeed. Errors of the local file would repeat with every node. */
function mayServeElsewhere({ code }: DecoraftError): boolean {
  return !['InvalidArgument', 'DiskFull', 'DiskFailed', 'PermissionDenied'].includes(code);
}

async function download(
  address: string,
  channels: ChannelPool,
  { group = DEFAULT_GROUP, onProgress, signal, to }: TakeBackupOptions,
): Promise<BackupDescription> {
  const timeout = new InactivityTimeout(systemClock);
  const combined = signal ? AbortSignal.any([signal, timeout.signal]) : timeout.signal;
  try {
    timeout.expect(CONNECT_TIMEOUT_MS, `cannot connect to ${address}`);
    const channel = await channels.channel(address, { signal: combined });
    const items = channel.stream(serviceId(groupServiceName(group)), methodId(BACKUP_METHOD), NO_BYTES, {
      signal: combined,
    });
    const iterator = timeout.watch(items, `${address} stopped sending data`);
    const first = await iterator.next();
    if (first.done === true) throw new DecoraftError('Unavailable', `${address} sent no backup`);
    const description = readBackupHeader(first.value.slice(), `the backup from ${address}`);
    await writeBackupFile(to, description, iterator, {
      ...(signal && { signal }),
      onProgress: (doneBytes) => onProgress?.({ address, description, doneBytes }),
    });
    return description;
  } catch (thrown) {
    throw timeout.reason ?? thrown;
  } finally {
    timeout.end();
  }
}

/** Aborts a transfer from a node that sends no data for too long. */
class InactivityTimeout {
  readonly #clock: Clock;
  readonly #cancelling = new AbortController();
  #timer: ReturnType<Clock['after']> | undefined;
  #reason: DecoraftError | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get signal(): AbortSignal {
    return this.#cancelling.signal;
  }

  get reason(): DecoraftError | undefined {
    return this.#reason;
  }

  expect(limitMs: number, message: string): void {
    this.#timer?.cancel();
    this.#timer = this.#clock.after(limitMs, () => {
      this.#reason = new DecoraftError('Unavailable', `${message}: timed out after ${limitMs} ms`);
      this.#cancelling.abort(this.#reason);
    });
  }

  async *watch(items: AsyncIterable<Uint8Array>, message: string): AsyncGenerator<Uint8Array, undefined> {
    this.expect(ITEM_TIMEOUT_MS, message);
    for await (const item of items) {
      // Do not count the time that the consumer takes.
      this.end();
      if (item.length > 0) yield item;
      this.expect(ITEM_TIMEOUT_MS, message);
    }
    this.end();
    return undefined;
  }

  end(): void {
    this.#timer?.cancel();
  }
}
