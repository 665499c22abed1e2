import {
  ByteReader,
  ByteWriter,
  DecoraftError,
  hash128,
  hash32,
  NO_BYTES,
  unknownFormat,
} from '../../base/index.js';
import {
  CONFIGURATION_MACHINE,
  decodeMembershipSnapshot,
  decodeMembershipUpdate,
  type MachineHash,
} from '../../protocol/index.js';
import {
  changeConfiguration,
  type Configuration,
  createConfiguration,
  decodeConfigurationChange,
  type Entry,
  toIndex,
  type Index,
  type LogStore,
  type SnapshotMetadata,
  type StoredSnapshot,
  toTerm,
  type Term,
} from '../../raft/index.js';
import {
  type Applied,
  type Replica,
  type ReplicaView,
  type Section,
  verifySnapshot,
} from '../../state-machine/index.js';
import type { MemberDirectory } from './members.js';

const SNAPSHOT_FORMAT = 1;
/** The format and the length of the member list. */
const HEADER_BYTES = 5;

/**
 * The data of a snapshot: the group's state up to its index. The voters are stored separately, in the
 * snapshot's configuration (checklist C25, C32).
 */
export interface NodeSnapshot {
  /** See `MemberDirectory.encode`. */
  readonly members: Uint8Array;
  /** See `ReplicaView.chunks`. */
  readonly replica: AsyncIterable<Uint8Array>;
}

type RestorableSnapshot = SnapshotMetadata &
  Pick<StoredSnapshot, 'chunks' | 'dataBytes'> &
  Partial<Pick<StoredSnapshot, 'openRows'>>;

export interface GroupViewOptions {
  readonly metadata: SnapshotMetadata;
  /** See `MemberDirectory.encode`. */
  readonly members: Uint8Array;
  readonly replica: ReplicaView;
  readonly sections: readonly Section[];
}

/** Called between units of work, so that the event loop can handle other events. */
export type YieldToEventLoop = () => Promise<void>;

/**
 * The replicated state of a group at the applied index: its members, and its machines with their sessions and
 * subscriptions. Only the apply loop may change it, one entry at a time.
 */
export class GroupState {
  readonly members: MemberDirectory;
  readonly replica: Replica;
  /** The size of the latest snapshot that was saved or restored, without its rows; 0 before the first. */
  snapshotBytes = 0;
  /** The size of the rows encoded in that snapshot: 0 unless they are in memory or came from a backup. */
  encodedRowBytes = 0;
  /** The cluster ID set by an entry that is committed but not applied yet: see {@link noteAddresses}. */
  nextClusterId: string | undefined;
  #appliedTerm: Term = toTerm(0);
  readonly #views = new Set<GroupStateView>();
  #encoding: Promise<unknown> = Promise.resolve();
  #configuration = createConfiguration({ voters: [] });

  constructor(members: MemberDirectory, replica: Replica) {
    this.members = members;
    this.replica = replica;
  }

  get appliedIndex(): Index {
    return toIndex(this.replica.appliedIndex);
  }

  /** The configuration as of the applied index; empty before the first entry. */
  get configuration(): Configuration {
    return this.#configuration;
  }

  /** Hash of all replicated state: equal on all servers with an equal applied index. */
  get stateHash(): string {
    return `${this.replica.stateHash()}-${hash32(this.members.encode()).toString(16)}`;
  }

  /** See `Replica.apply`. */
  apply(entry: Entry, shouldPause = (): boolean => false): Applied | undefined {
    this.#appliedTerm = entry.term;
    if (entry.kind === 'normal' && entry.data.length > 0) return this.replica.apply(entry, shouldPause);
    // Configurations and the empty entry that starts a term belong to Raft (§8).
    this.replica.skip(entry.index);
    if (entry.kind === 'configuration') this.#updateMembers(entry);
    const outcome = { kind: 'value', value: NO_BYTES } as const;
    return { index: entry.index, term: entry.term, outcome };
  }

  /** Lets this node reach the members that a committed entry adds, before it has applied that entry. */
  noteAddresses({ data, kind }: Entry): void {
    if (kind !== 'configuration') return;
    const { context } = decodeConfigurationChange(data);
    if (context.length === 0) return;
    const { clusterId, members } = decodeMembershipUpdate(context);
    // Adopt the ID early: after `force-new-cluster`, clients and lost members must not find the old cluster.
    this.nextClusterId = clusterId ?? this.nextClusterId;
    for (const { address, id } of members) this.members.recordAddress(id, address);
  }

  /** Whether the next command would block the event loop, or fill the memory, without {@link settleViews}. */
  get needsSettling(): boolean {
    return this.replica.views.needsSettling || this.replica.rows.isFull;
  }

  /** A view of the current state; `undefined` before the first entry. Throws like `Replica.view`. */
  view(): GroupStateView | undefined {
    return this.appliedIndex === 0 ? undefined : this.#createView(this.replica.view());
  }

  /** Returns the view for comparing the replicas, if the entry just applied at `index` requested that. */
  takeCheck(index: number): GroupStateView | undefined {
    const view = this.replica.checks.takeView(index);
    return view && this.#createView(view);
  }

  get openViews(): ReadonlySet<GroupStateView> {
    return this.#views;
  }

  /** Runs one `read` at a time, because each reader of a view needs heap for every object of the state. */
  readInTurn<Result>(read: () => Promise<Result>): Promise<Result> {
    const reading = this.#encoding.then(read);
    this.#encoding = reading.catch(() => undefined);
    return reading;
  }

  /**
   * Writes buffered rows, and lets open views save the state that commands could change unobserved, so that
   * the next commands need not. Apply and restore nothing until it resolves.
   */
  async settleViews(yieldToEventLoop: YieldToEventLoop): Promise<void> {
    await this.replica.rows.drain();
    await this.replica.settleViews(yieldToEventLoop);
  }

  /** State that servers compare in addition to the machines: see `ReplicaOptions.getExternalHashes`. */
  getExternalHashes(): readonly MachineHash[] {
    const { autoLeave, learners, learnersNext, voters, votersOutgoing } = this.#configuration;
    const ids = [voters, votersOutgoing, learners, learnersNext].map((list) => list.toSorted());
    const message = new TextEncoder().encode(JSON.stringify([...ids, autoLeave]));
    const hash = `${hash128(this.members.encode())}-${hash128(message)}`;
    return [{ machine: CONFIGURATION_MACHINE, hash }];
  }

  /**
   * Replaces the state with a snapshot. Do not use the group until it resolves.
   *
   * @param yieldToEventLoop Called between units of work.
   * @throws DecoraftError `Corrupted`, with the state unchanged; `Internal` if a machine's own code throws:
   *   the group is then partly restored, and the node must stop.
   */
  async restore(snapshot: RestorableSnapshot, yieldToEventLoop: YieldToEventLoop): Promise<void> {
    const { members, replica } = await readNodeSnapshot(snapshot.chunks());
    const restored = decodeMembershipSnapshot(members);
    const checkpoint = await snapshot.openRows?.('copy');
    await this.replica.restoreFrom(replica, yieldToEventLoop, { checkpoint });
    this.members.restore(restored);
    this.nextClusterId = undefined;
    this.encodedRowBytes = checkpoint ? 0 : this.replica.rows.bytes;
    this.snapshotBytes = snapshot.dataBytes - this.encodedRowBytes;
    this.#appliedTerm = snapshot.term;
    this.#configuration = snapshot.configuration;
  }

  /**
   * Restores the newest snapshot, if there is one. If it is damaged, asks the log once more: the log then
   * returns the previous snapshot if it still has the entries after it, and throws `Corrupted` otherwise.
   */
  async restoreNewest(log: LogStore, yieldToEventLoop: YieldToEventLoop): Promise<void> {
    try {
      await this.#restoreFrom(log, yieldToEventLoop);
    } catch (thrown) {
      if (!(thrown instanceof Error && 'code' in thrown && thrown.code === 'Corrupted')) throw thrown;
      await this.#restoreFrom(log, yieldToEventLoop);
    }
  }

  async #restoreFrom(log: LogStore, yieldToEventLoop: YieldToEventLoop): Promise<void> {
    const snapshot = await log.readSnapshot();
    try {
      if (snapshot) await this.restore(snapshot, yieldToEventLoop);
    } finally {
      await snapshot?.close();
    }
  }

  #createView(replica: ReplicaView): GroupStateView {
    const view = new GroupStateView({
      metadata: { index: this.appliedIndex, term: this.#appliedTerm, configuration: this.#configuration },
      members: this.members.encode(),
      replica,
      sections: this.replica.sections,
    });
    this.#views.add(view);
    void view.closed.then(() => this.#views.delete(view));
    return view;
  }

  /** Runs per entry, so that a server added and removed within one batch is still recorded as removed. */
  #updateMembers({ data }: Entry): void {
    const change = decodeConfigurationChange(data);
    const before = this.#configuration;
    this.#configuration = changeConfiguration(before, change);
    if (change.context.length > 0) this.members.update(decodeMembershipUpdate(change.context));
    if (this.members.clusterId === this.nextClusterId) this.nextClusterId = undefined;
    this.members.retire(before, this.#configuration);
  }
}

/** Encodes the part of a snapshot that precedes the replica's chunks. */
export function encodeNodeSnapshotHeader(members: Uint8Array): Uint8Array {
  return new ByteWriter(HEADER_BYTES + members.length).u8(SNAPSHOT_FORMAT).bytes(members).finish();
}

/**
 * Reads the header of a snapshot. The returned `replica` reads the rest from the same chunks.
 *
 * @throws DecoraftError `Unimplemented` if the format is unknown; `Corrupted` if the data ends too early; also
 *   throws what `chunks` throws.
 */
export async function readNodeSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<NodeSnapshot> {
  const iterator = chunks[Symbol.asyncIterator]();
  let read = await readAtLeast(iterator, NO_BYTES, HEADER_BYTES);
  const header = new ByteReader(read);
  const format = header.u8();
  if (format !== SNAPSHOT_FORMAT) throw unknownFormat('the snapshot', 'node snapshot', format);
  const end = HEADER_BYTES + header.u32();
  read = await readAtLeast(iterator, read, end);
  return { members: read.slice(HEADER_BYTES, end), replica: readRest(read.subarray(end), iterator) };
}

/** Returns `read` followed by further chunks, at least `length` bytes in total. */
async function readAtLeast(
  iterator: AsyncIterator<Uint8Array>,
  read: Uint8Array,
  length: number,
): Promise<Uint8Array> {
  const pieces = [read];
  let bytes = read.length;
  while (bytes < length) {
    const next = await iterator.next();
    if (next.done === true) throw corrupted(`the data ends before byte ${length}`);
    pieces.push(next.value);
    bytes += next.value.length;
  }
  const writer = new ByteWriter(bytes);
  for (const piece of pieces) writer.raw(piece);
  return writer.finish();
}

async function* readRest(first: Uint8Array, iterator: AsyncIterator<Uint8Array>): AsyncGenerator<Uint8Array> {
  try {
    yield first;
    for (let next = await iterator.next(); next.done !== true; next = await iterator.next()) {
      yield next.value;
    }
  } finally {
    await iterator.return?.();
  }
}

function corrupted(reason: string): DecoraftError {
  return new DecoraftError('Corrupted', `cannot read the snapshot: ${reason}`);
}

/**
 * A read-only view of the group's state at one index, while later entries are applied. Read it to its end or
 * close it: until then, commands must copy state that has not been read.
 */
export class GroupStateView {
  readonly metadata: SnapshotMetadata;
  readonly #members: Uint8Array;
  readonly #replica: ReplicaView;
  readonly #sections: readonly Section[];
  readonly #closed = Promise.withResolvers<void>();

  constructor({ members, metadata, replica, sections }: GroupViewOptions) {
    this.metadata = metadata;
    this.#members = members;
    this.#replica = replica;
    this.#sections = sections;
  }

  get rows(): ReplicaView['rows'] {
    return this.#replica.rows;
  }

  get closed(): Promise<void> {
    return this.#closed.promise;
  }

  /**
   * The data of a snapshot. Can be read once; stopping early closes the view. Throws instead of ending if the
   * data could not be restored.
   *
   * @throws DecoraftError Like `ReplicaView.chunks` and `verifySnapshot`; `InvalidArgument` if the view is
   *   closed early without a reason.
   */
  async *chunks(yieldToEventLoop: YieldToEventLoop): AsyncGenerator<Uint8Array> {
    try {
      yield encodeNodeSnapshotHeader(this.#members);
      for await (const chunk of verifySnapshot(this.#replica.chunks(yieldToEventLoop), this.#sections)) {
        yield chunk;
        await yieldToEventLoop();
      }
      // A view closed during the loop ends early without an error; this call throws in that case.
      await this.#replica.hashes(yieldToEventLoop);
    } finally {
      this.close();
    }
  }

  /** See `ReplicaView.hashes`. Also works after {@link chunks} has been read to its end. */
  async hashes(yieldToEventLoop: YieldToEventLoop): Promise<readonly MachineHash[]> {
    try {
      return await this.#replica.hashes(yieldToEventLoop);
    } finally {
      this.close();
    }
  }

  /** See `ReplicaView.close`. */
  close(reason?: DecoraftError): void {
    this.#replica.close(reason);
    this.#closed.resolve();
  }
}
