import {
  type AddEntries,
  type AddSnapshot,
  assertLocation,
  type OpenFiles,
  readCheckedData,
  writeNewArchive,
} from './archive/index.js';
import {
  type Clock,
  DecoraftError,
  getDetail,
  hasCode,
  NO_BYTES,
  retry,
  systemClock,
  systemRandom,
} from '../../toolkit/base/index.js';
import { fetchGroupInfo } from '../../toolkit/host/index.js';
import {
  DEFAULT_GROUP,
  getRootGroup,
  GROUP_METHOD,
  type GroupInfo,
  type GroupMember,
  groupServiceName,
} from '../../toolkit/protocol/index.js';
import type { Entry } from '../../toolkit/raft/index.js';
import {
  ChannelPool,
  type ClientCredentials,
  decodeValue,
  type Dialer,
  encodeValue,
  methodId,
  serviceId,
} from '../../toolkit/rpc/index.js';
import { explainMissingFeature } from '../../toolkit/server/index.js';
import type { ObjectStore } from '../../toolkit/storage/index.js';
import { downloadFiles } from '../files/index.js';
import {
  BACKUP_ENTRIES_METHOD,
  BACKUP_METHOD,
  type BackupHeader,
  type CopyRequest,
  PLACED_GROUPS_METHOD,
} from './backup.js';
import { countBytes } from './count-bytes.js';

/** Options of {@link takeBackup}. A cluster with authentication requires credentials with the role `decoraft:admin`. */
export interface TakeBackupOptions extends ClientCredentials {
  /** Addresses of members, `host:port`. The first that can serve a group is used. */
  readonly from: readonly string[];
  /** A folder that is missing or empty: a path, `file:///DIRECTORY`, `s3://BUCKET/PREFIX`, or a store. */
  readonly to: string | ObjectStore;
  /**
   * The groups to back up, each with all its parts. By default, `main` and all groups that the cluster runs.
   * A new cluster needs `main`.
   */
  readonly groups?: readonly string[] | undefined;
  /**
   * Encrypts the backup: at least 32 random characters, without which nothing can be restored. A list
   * encrypts with its first key. Default: `DECORAFT_BACKUP_KEY`.
   */
  readonly key?: string | readonly string[] | undefined;
  /** Called as data arrives, with the address of the serving node. */
  readonly onProgress?: (progress: BackupProgress) => void;
  /** Cancels the operation and removes partial files. */
  readonly signal?: AbortSignal;
  /** Connects to the nodes; uses WebSockets by default. */
  readonly transport?: Dialer;
}

/** The snapshot of one group in a backup. */
export interface BackupDescription {
  readonly group: string;
  /** Index and term of the last entry that the snapshot includes. */
  readonly index: number;
  readonly term: number;
  /** When it was taken, in milliseconds since 1970, by the clock of the node that served it. */
  readonly timeMs: number;
  readonly dataBytes: number;
  readonly clusterId: string;
  /** The node that served it. */
  readonly nodeId: string;
  readonly members: readonly GroupMember[];
}

export interface BackupProgress {
  readonly address: string;
  readonly description: BackupDescription;
  readonly doneBytes: number;
}

/** The download of one group. */
interface Download extends TakeBackupOptions {
  readonly group: string;
  readonly channels: ChannelPool;
  readonly add: AddSnapshot;
  readonly openFiles: OpenFiles;
  readonly copy: CopyRequest | undefined;
}

/** One attempt with one node. */
interface Attempt extends Download {
  readonly address: string;
  readonly channel: Awaited<ReturnType<ChannelPool['channel']>>;
  readonly timeout: InactivityTimeout;
  /** Also aborts at the timeout. */
  readonly signal: AbortSignal;
}

/** The stored snapshot of a group that a split involves. */
interface Tail {
  /** The node that holds the later entries. */
  readonly address: string;
  readonly addEntries: AddEntries;
  /** The last stored entry. */
  index: number;
}

type Request<Result> = (attempt: Attempt) => Promise<Result>;

const CONNECT_TIMEOUT_MS = 5_000;
/** A member that is down delays the backup of a node without files by this time. */
const MEMBER_TIMEOUT_MS = 2_000;
/** Time without data after which another node is tried. */
const ITEM_TIMEOUT_MS = 30_000;
/** Retries during an election end after this time. Each starts with the first address. */
const MAX_ELECTION_MS = 15_000;
const ELECTION_RETRY_MS = 250;
const BACKOFF = { baseMs: 50, maxMs: 500 } as const;

/**
 * Takes a backup of a running cluster, with everything acknowledged to any client before the call. Any node
 * can serve it, and the cluster keeps running. The backup has the format of a continuous one, with one
 * snapshot per group and the files of `sendFile`, and is read back. After a failure, whatever was written is removed.
 *
 * @returns One description per group, in the order of their snapshots.
 * @throws DecoraftError `InvalidArgument` if `to` is not empty or the key is invalid,
 *   `Unavailable` with the last reason if no address served a group, no member supplied the files, or the store failed, `Unauthenticated`,
 *   `DiskFull`, `PermissionDenied`, `DiskFailed`; the signal's reason.
 */
export function takeBackup(options: TakeBackupOptions): Promise<readonly BackupDescription[]> {
  return copyCluster(options, undefined);
}

/** With a request, writes the temporary copy of a dump. That lacks the files of `sendFile`, and counts as no backup. */
export async function copyCluster(
  options: TakeBackupOptions,
  copy: CopyRequest | undefined,
): Promise<readonly BackupDescription[]> {
  const { from, groups, key, secret, signal, tls, to, token, transport } = options;
  if (from.length === 0) throw new DecoraftError('InvalidArgument', 'a backup needs the address of a node');
  if (groups?.length === 0) throw new DecoraftError('InvalidArgument', 'a backup needs at least one group');
  if (key?.length === 0) throw new DecoraftError('InvalidArgument', 'key is empty; pass a key, or omit it');
  assertLocation('to', to);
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
    let descriptions: readonly BackupDescription[] = [];
    await writeNewArchive(to, { key, signal }, async (add, openFiles) => {
      descriptions = await downloadAll({ ...options, channels, add, openFiles, copy });
    });
    return descriptions;
  } catch (thrown) {
    if (signal?.aborted) throw signal.reason;
    throw DecoraftError.from(thrown);
  } finally {
    channels.close();
  }
}

/**
 * The snapshots of the parts of a split group are of different moments. So when the last one is stored, each
 * receives its later entries. All parts then include that moment, and a restore finds a cut at or after it.
 */
async function downloadAll(options: Omit<Download, 'group'>): Promise<readonly BackupDescription[]> {
  const { groups, signal } = options;
  const descriptions = new Map<string, BackupDescription>();
  const tails = new Map<string, Tail>();
  const fromAny = <Result>(group: string, request: Request<Result>, from = options.from): Promise<Result> =>
    retryDuringElection(() => requestFromAny({ ...options, from, group }, request), signal);
  const roots = groups?.map(getRootGroup);
  async function listMissing(): Promise<readonly string[]> {
    const placed = roots && tails.size === 0 ? [] : await fromAny(DEFAULT_GROUP, listPlacedGroups);
    const wanted = placed.filter((group) => roots?.includes(getRootGroup(group)) ?? true);
    const all = new Set([...(roots ?? [DEFAULT_GROUP]), ...wanted]);
    // Last, because a killed process leaves its objects in a bucket. Without `main`, a restore refuses them.
    if (all.delete(DEFAULT_GROUP)) all.add(DEFAULT_GROUP);
    return [...all].filter((group) => !descriptions.has(group));
  }
  let hasFiles = false as boolean;
  async function downloadGroup(attempt: Attempt): Promise<BackupDescription> {
    // The files precede `main`, so that a backup which can be restored has them.
    if (attempt.group === DEFAULT_GROUP && !options.copy) hasFiles = await addFiles(attempt);
    return download(attempt, tails);
  }
  // Groups may be created or split in the meantime.
  for (let missing; (missing = await listMissing()).length > 0;) {
    for (const group of missing) descriptions.set(group, await fromAny(group, downloadGroup));
    for (const [group, tail] of tails)
      await fromAny(group, (attempt) => downloadEntries(attempt, tail), [
        ...new Set([tail.address, ...options.from]),
      ]);
  }
  // The snapshots may name files that were sent in the meantime.
  if (hasFiles && !(await fromAny(DEFAULT_GROUP, addFiles))) {
    const message = 'the nodes with the files have stopped during the backup; start them, and try again';
    throw new DecoraftError('Unavailable', message);
  }
  return [...descriptions.values()];
}

/** Retries during elections, because only a leader knows what is committed, and while a node replaces its state. */
function retryDuringElection<Result>(work: () => Promise<Result>, signal?: AbortSignal): Promise<Result> {
  const endMs = systemClock.monotonicMs() + MAX_ELECTION_MS;
  const getDelayMs = (thrown: unknown): number | undefined => {
    const { cause } = DecoraftError.from(thrown);
    const isTransient = hasCode(cause, 'NoLeader', 'NotLeader') || getDetail(cause, 'hasDiverged') === true;
    return isTransient && systemClock.monotonicMs() <= endMs ? ELECTION_RETRY_MS : undefined;
  };
  return retry(work, { clock: systemClock, signal, getDelayMs });
}

async function requestFromAny<Result>(options: Download, request: Request<Result>): Promise<Result> {
  let reason: DecoraftError | undefined;
  for (const address of options.from) {
    try {
      return await requestFrom(address, options, request);
    } catch (thrown) {
      options.signal?.throwIfAborted();
      reason = DecoraftError.from(thrown);
      if (!mayServeElsewhere(reason)) throw reason;
    }
  }
  if (reason?.code === 'Unauthenticated') throw reason;
  const message = `none of ${options.from.join(', ')} served a backup of group ${options.group}: ${reason?.message ?? 'no reason'}`;
  const remedy =
    options.group === DEFAULT_GROUP ? '' : '; to leave it out, name all other groups with --group';
  throw new DecoraftError('Unavailable', message + remedy, { cause: reason });
}

/** Whether another node may succeed. Errors of the destination would repeat with every node. */
function mayServeElsewhere({ code }: DecoraftError): boolean {
  return !['InvalidArgument', 'DiskFull', 'DiskFailed', 'PermissionDenied'].includes(code);
}

async function requestFrom<Result>(
  address: string,
  options: Download,
  request: Request<Result>,
): Promise<Result> {
  const timeout = new InactivityTimeout(systemClock);
  const signal = options.signal ? AbortSignal.any([options.signal, timeout.signal]) : timeout.signal;
  try {
    timeout.expect(CONNECT_TIMEOUT_MS, `cannot connect to ${address}`);
    const channel = await options.channels.channel(address, { signal });
    return await request({ ...options, address, channel, signal, timeout });
  } catch (thrown) {
    const lacksMethod = hasCode(thrown, 'Unimplemented') && !getDetail(thrown, 'isAbsent');
    throw timeout.reason ?? (lacksMethod ? explainMissingFeature('backup', thrown) : thrown);
  } finally {
    timeout.end();
  }
}

async function listPlacedGroups({ address, channel, group, signal, timeout }: Attempt): Promise<string[]> {
  timeout.expect(ITEM_TIMEOUT_MS, `${address} did not list its groups`);
  const service = serviceId(groupServiceName(group));
  try {
    const response = await channel.call(service, methodId(PLACED_GROUPS_METHOD), NO_BYTES, { signal });
    return decodeValue(response) as string[];
  } catch (cause) {
    if (!hasCode(cause, 'PermissionDenied')) throw cause;
    // The node's own message names the internal method, which would not help an operator.
    const message = 'a backup needs the role decoraft:admin; use the secret, or a token with that role';
    throw new DecoraftError('PermissionDenied', message, { cause });
  }
}

async function download(attempt: Attempt, tails: Map<string, Tail>): Promise<BackupDescription> {
  const { add, address, channel, copy, group, onProgress, signal, timeout } = attempt;
  const request = copy ? encodeValue(copy) : NO_BYTES;
  const items = channel.stream(serviceId(groupServiceName(group)), methodId(BACKUP_METHOD), request, {
    signal,
  });
  const iterator = timeout.watch(items, `${address} stopped sending data`);
  const first = await iterator.next();
  if (first.done === true) throw new DecoraftError('Unavailable', `${address} sent no backup`);
  const header = { ...(decodeValue(first.value) as BackupHeader), group };
  const { configuration: _, needsEntries, ...description } = header;
  const onRead = (doneBytes: number): void => onProgress?.({ address, description, doneBytes });
  const chunks = readCheckedData(iterator, header);
  const addEntries = await add(header, countBytes(chunks, onRead, signal));
  if (needsEntries) tails.set(group, { address, addEntries, index: header.index });
  else await iterator.next();
  return description;
}

/** Takes the files from another member if the node lacks their service. Returns whether any has them. */
async function addFiles(attempt: Attempt): Promise<boolean> {
  let failure: Error | undefined;
  try {
    if (await addFilesOfNode(attempt)) return true;
  } catch (thrown) {
    if (getDetail(thrown, 'lacksService') !== true) throw thrown;
    failure = DecoraftError.from(thrown);
  }
  for (const address of await listOtherMembers(attempt)) {
    try {
      if (await requestFrom(address, attempt, addFilesOfNode)) return true;
    } catch (thrown) {
      failure = DecoraftError.from(thrown);
    }
  }
  if (failure) throw failure;
  return false;
}

/** Returns the addresses of those that respond. A cluster without files must not need all nodes for a backup. */
async function listOtherMembers(attempt: Attempt): Promise<readonly string[]> {
  const { channel, channels, group, signal, timeout } = attempt;
  const ports = { channels, clock: systemClock };
  const service = serviceId(groupServiceName(group));
  timeout.expect(ITEM_TIMEOUT_MS, `${attempt.address} did not list the members`);
  const response = await channel.call(service, methodId(GROUP_METHOD.info), NO_BYTES, { signal });
  timeout.end();
  const { cluster, id, members } = decodeValue(response) as GroupInfo;
  const others = members.filter((member) => member.id !== id).map(({ address }) => address);
  const infos = await Promise.all(
    others.map((address) =>
      fetchGroupInfo(ports, { address, service, timeoutMs: MEMBER_TIMEOUT_MS }).catch(() => undefined),
    ),
  );
  return others.filter((_, at) => infos[at]?.cluster === cluster);
}

function addFilesOfNode({ address, channel, group, openFiles, signal, timeout }: Attempt): Promise<boolean> {
  const service = serviceId(groupServiceName(group));
  return downloadFiles((method, request) => {
    timeout.expect(ITEM_TIMEOUT_MS, `${address} stopped sending files`);
    return channel
      .call(service, methodId(method), encodeValue(request), { signal })
      .finally(() => timeout.end());
  }, openFiles);
}

async function downloadEntries(
  { address, channel, group, signal, timeout }: Attempt,
  tail: Tail,
): Promise<void> {
  const service = serviceId(groupServiceName(group));
  const items = channel.stream(service, methodId(BACKUP_ENTRIES_METHOD), encodeValue(tail.index), { signal });
  for await (const item of timeout.watch(items, `${address} stopped sending entries`)) {
    const entries = decodeValue(item) as Entry[];
    await tail.addEntries(entries);
    tail.index += entries.length;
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
