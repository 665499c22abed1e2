import {
  assertInvariant,
  ByteReader,
  ByteWriter,
  DecoraftError,
  getErrorMessage,
  getErrorMessageWithoutCode,
  hasCode,
  NO_BYTES,
  type RowFile,
  ThrottledLogger,
  type Timer,
  type Wait,
} from '../../base/index.js';
import { GROUP_METHOD } from '../../protocol/index.js';
import {
  getContentBytes,
  type IncomingSnapshot,
  type InstallSnapshotRequest,
  type LogStore,
  type NodeId,
  type RaftStatus,
  type SnapshotDescription,
  type SnapshotMetadata,
  type StoredSnapshot,
} from '../../raft/index.js';
import { methodId } from '../../rpc/index.js';
import type { MemberDirectory } from '../common/members.js';
import type { HostPorts } from '../common/ports.js';
import { logRejection } from '../peers/peers.js';
import {
  type AddressedMessage,
  type AddSender,
  decodeMessage,
  encodeMessage,
  finishWithChecksum,
  verifyChecksum,
} from '../peers/raft-messages.js';

/** The Raft message for a snapshot: its position and configuration, without its data. */
type SnapshotMessage = AddressedMessage & { readonly message: InstallSnapshotRequest };

/**
 * A chunk of a snapshot sent to a follower (§7, figure 13). One without data only queries how much the
 * follower has.
 */
export interface SnapshotChunk {
  /** The message that the follower passes to its Raft core once the snapshot is complete. */
  readonly header: SnapshotMessage;
  /** Size of the whole snapshot in bytes. */
  readonly totalBytes: number;
  /** Checksum of the whole snapshot, verified before it replaces anything. */
  readonly checksum: number;
  readonly files: readonly RowFile[];
  /** Position of the chunk in the snapshot. */
  readonly offset: number;
  readonly data: Uint8Array;
}

export function encodeSnapshotChunk({
  checksum,
  data,
  files,
  header,
  offset,
  totalBytes,
}: SnapshotChunk): Uint8Array {
  const writer = new ByteWriter(256 + data.length).bytes(encodeMessage(header));
  writer.text(JSON.stringify(files));
  return finishWithChecksum(writer.u53(totalBytes).u32(checksum).u53(offset).raw(data));
}

/** @throws DecoraftError `InvalidArgument` if the bytes are damaged or not a chunk of a snapshot. */
export function decodeSnapshotChunk(bytes: Uint8Array): SnapshotChunk {
  const reader = new ByteReader(verifyChecksum(bytes));
  const addressed = decodeMessage(reader.bytes());
  const { message } = addressed;
  if (message.kind !== 'install-snapshot-request') {
    throw new DecoraftError(
      'InvalidArgument',
      `a snapshot chunk must have an install-snapshot-request, got ${message.kind}`,
    );
  }
  const place = {
    files: JSON.parse(reader.text()) as RowFile[],
    totalBytes: reader.u53(),
    checksum: reader.u32(),
    offset: reader.u53(),
  };
  return { header: { ...addressed, message }, ...place, data: reader.rest() };
}

export function getSnapshotDescription({
  checksum,
  files,
  header,
  totalBytes,
}: SnapshotChunk): SnapshotDescription {
  return {
    ...header.message.snapshot,
    dataBytes: files.reduce((rest, { bytes }) => rest - bytes, totalBytes),
    checksum,
    files,
  };
}

/**
 * Encodes the response to a chunk: how many bytes of the snapshot the follower has. The next chunk starts
 * there.
 */
export function encodeReceivedBytes(bytes: number): Uint8Array {
  return finishWithChecksum(new ByteWriter(12).u53(bytes));
}

function decodeReceivedBytes(response: Uint8Array): number {
  return new ByteReader(verifyChecksum(response)).u53();
}

/** Progress of a snapshot being received. */
export interface SnapshotProgress {
  /** Bytes received so far. The next chunk starts there. */
  readonly bytes: number;
  /** Whether the snapshot is complete, verified and durable, so that it can be installed. */
  readonly isComplete: boolean;
}

interface IncomingTransfer {
  readonly key: string;
  readonly incoming: IncomingSnapshot;
  isComplete: boolean;
}

/**
 * Assembles a snapshot from its chunks on disk, one snapshot at a time: a chunk of another snapshot replaces
 * the current one (checklist C31). A transfer of the same snapshot resumes after an interruption, even from
 * another leader, in a later term or after a restart.
 */
export class SnapshotReceiver {
  readonly #log: LogStore;
  readonly #maxBytes: number;
  #transfer: IncomingTransfer | undefined;
  #lastWrite: Promise<unknown> = Promise.resolve();

  constructor(log: LogStore, maxBytes: number) {
    this.#log = log;
    this.#maxBytes = maxBytes;
  }

  /**
   * Stores a chunk, after all earlier ones. Ignores a chunk that does not start where the last one ended.
   *
   * @throws DecoraftError `InvalidArgument` if the snapshot exceeds the size limit or the chunk exceeds the
   *   snapshot; disk errors like `IncomingSnapshot`.
   */
  async take(chunk: SnapshotChunk): Promise<SnapshotProgress> {
    this.#check(chunk);
    const taken = this.#lastWrite.then(() => this.#store(chunk));
    this.#lastWrite = taken.catch(() => undefined);
    return taken;
  }

  /**
   * Forgets a complete snapshot after the core has installed or ignored it. If the leader offers it again,
   * the transfer restarts.
   */
  forget(): void {
    if (this.#transfer?.isComplete === true) this.#transfer = undefined;
  }

  #check({ data, offset, totalBytes }: SnapshotChunk): void {
    if (totalBytes > this.#maxBytes) {
      throw new DecoraftError(
        'InvalidArgument',
        `the snapshot has ${totalBytes} bytes, but this node accepts at most ${this.#maxBytes}; raise its maxSnapshotBytes`,
      );
    }
    if (offset + data.length > totalBytes) {
      throw new DecoraftError(
        'InvalidArgument',
        `a snapshot chunk at ${offset} exceeds the snapshot's ${totalBytes} bytes`,
      );
    }
  }

  async #store(chunk: SnapshotChunk): Promise<SnapshotProgress> {
    const { data, offset, totalBytes } = chunk;
    const transfer = await this.#findOrStartTransfer(chunk);
    const { incoming } = transfer;
    if (transfer.isComplete) return { bytes: totalBytes, isComplete: true };
    try {
      if (offset === incoming.receivedBytes && data.length > 0) await incoming.write(data);
      // If the checksum does not match, the snapshot is sent again from the start.
      if (incoming.receivedBytes === totalBytes) transfer.isComplete = await incoming.finish();
    } catch (thrown) {
      this.#transfer = undefined;
      throw thrown;
    }
    return { bytes: incoming.receivedBytes, isComplete: transfer.isComplete };
  }

  async #findOrStartTransfer(chunk: SnapshotChunk): Promise<IncomingTransfer> {
    const description = getSnapshotDescription(chunk);
    const { checksum, dataBytes, index, term } = description;
    const key = [index, term, dataBytes, checksum, JSON.stringify(chunk.files)].join('/');
    if (this.#transfer?.key !== key) {
      this.#transfer = { key, incoming: await this.#log.receiveSnapshot(description), isComplete: false };
    }
    return this.#transfer;
  }
}

/** Far below the message size limit, so that heartbeats on the same connection are not delayed. */
const CHUNK_BYTES = 128 * 1024;
/**
 * Maximum chunks in flight to one follower. Limits the memory of a transfer and the delay of other messages.
 */
const MAX_CHUNKS_IN_FLIGHT = 4;
/** Rounds without progress before the transfer fails. */
const MAX_IDLE_ROUNDS = 3;

/**
 * Sends a chunk to the follower. Chunks arrive in the order of the calls, or not at all.
 *
 * @returns The number of bytes that the follower then has.
 */
type SendChunk = (offset: number, data: Uint8Array) => Promise<number>;

/** Sends a snapshot in chunks, starting at the follower's position. Rejects if `sendChunk` does. */
async function sendChunks(snapshot: StoredSnapshot, sendChunk: SendChunk): Promise<void> {
  let from = await sendChunk(0, NO_BYTES);
  for (let idleRounds = 0; from < getContentBytes(snapshot);) {
    const position = await sendRound(snapshot, from, sendChunk);
    idleRounds = position > from ? 0 : idleRounds + 1;
    if (idleRounds >= MAX_IDLE_ROUNDS)
      throw new Error(`the follower made no progress in ${MAX_IDLE_ROUNDS} rounds`);
    from = position;
  }
}

/**
 * Sends chunks until the snapshot is complete or the follower reports an unexpected position. @returns The
 * follower's position.
 */
async function sendRound(snapshot: StoredSnapshot, from: number, sendChunk: SendChunk): Promise<number> {
  const inFlight: { readonly end: number; readonly position: Promise<number> }[] = [];
  let position = from;
  /** Awaits the oldest chunk in flight. @returns Whether the follower's position is the expected one. */
  const awaitOldest = async (): Promise<boolean> => {
    const oldest = inFlight.shift();
    if (!oldest) return true;
    position = await oldest.position;
    return position === oldest.end;
  };
  let isInSequence = true;
  for await (const { data, offset } of splitIntoChunks(snapshot, from)) {
    const sent = sendChunk(offset, data);
    // An earlier chunk may fail first and end the round before this promise is awaited.
    sent.catch(() => undefined);
    inFlight.push({ end: offset + data.length, position: sent });
    if (inFlight.length >= MAX_CHUNKS_IN_FLIGHT) isInSequence = await awaitOldest();
    if (!isInSequence) break;
  }
  while (inFlight.length > 0) await awaitOldest();
  return position;
}

async function* splitIntoChunks(
  snapshot: StoredSnapshot,
  from: number,
): AsyncGenerator<{ readonly offset: number; readonly data: Uint8Array }> {
  let offset = from;
  for await (const chunk of snapshot.contents(from)) {
    for (let at = 0; at < chunk.length; at += CHUNK_BYTES) {
      const data = chunk.subarray(at, at + CHUNK_BYTES);
      yield { offset, data };
      offset += data.length;
    }
  }
}

const INSTALL = methodId(GROUP_METHOD.installSnapshot);
/**
 * Multiplies the timeout of the last chunk: the follower first reads the whole snapshot back and flushes it.
 */
const FINAL_CHUNK_FACTOR = 15;
/** Time for which a snapshot is kept after an interrupted transfer, so that the follower can resume it. */
const RESUME_MS = 60_000;

export interface SnapshotTransfersOptions {
  readonly node: {
    readonly members: Pick<MemberDirectory, 'findAddress'>;
    status(): Pick<RaftStatus, 'term'>;
  };
  readonly addSender: AddSender;
  /** Passes the message of a complete snapshot to the Raft core, synchronously. */
  readonly step: (message: InstallSnapshotRequest) => void;
  /** Reports the result of a transfer to the Raft core, which continues or retries. */
  readonly reportSnapshot: (to: NodeId, outcome: 'finished' | 'failed') => void;
  readonly service: number;
  readonly log: LogStore;
  readonly ports: Pick<HostPorts, 'channels' | 'clock' | 'logger' | 'waits'>;
  /** Timeout for the response to one chunk. */
  readonly chunkTimeoutMs: number;
  /** Maximum size of a received snapshot. */
  readonly maxBytes: number;
}

/** All attempts to send a snapshot to one follower, until one succeeds. */
interface OutgoingTransfer {
  readonly sinceMs: number;
  sentBytes: number;
  totalBytes: number;
  failure?: { readonly reason: string; readonly atMs: number };
}

/** A snapshot that a follower has received partly, or will receive. */
interface HeldSnapshot {
  readonly snapshot: StoredSnapshot;
  expiry?: Timer;
  /** Whether it is too large for the follower. Only kept because opening it again would read all of it. */
  isRefused?: boolean;
}

/**
 * Sends snapshots to followers that need entries which the log no longer has (§7). Transfers are independent,
 * so an unreachable follower does not delay the others (checklist C34). Snapshots are streamed from disk, and
 * an interrupted transfer resumes with the same snapshot at the follower's position.
 */
export class SnapshotSender {
  readonly #options: SnapshotTransfersOptions;
  readonly #active = new Map<NodeId, AbortController>();
  readonly #held = new Map<NodeId, HeldSnapshot>();
  readonly #transfers = new Map<NodeId, OutgoingTransfer>();

  constructor(options: SnapshotTransfersOptions) {
    this.#options = options;
    options.ports.waits.watch(() => this.#waits());
  }

  /** Index of the oldest snapshot in transfer. Its follower will need the entries after it. */
  get oldestSent(): number | undefined {
    const indexes = [...this.#held.values()].map(({ snapshot }) => snapshot.index);
    return indexes.length > 0 ? Math.min(...indexes) : undefined;
  }

  send(message: InstallSnapshotRequest): void {
    const { to } = message;
    if (this.#active.has(to)) return;
    const cancelling = new AbortController();
    this.#active.set(to, cancelling);
    void this.#transferAndReport(message, cancelling);
  }

  /** Cancels all transfers. Must be called when this node loses leadership or stops. */
  cancelAll(): void {
    for (const cancelling of this.#active.values()) cancelling.abort();
    this.#active.clear();
    this.#transfers.clear();
    for (const to of this.#held.keys()) this.#releaseSnapshot(to);
  }

  async #transferAndReport(message: InstallSnapshotRequest, cancelling: AbortController): Promise<void> {
    const { ports, reportSnapshot } = this.#options;
    const { clock, logger } = ports;
    const { to } = message;
    let outcome: 'finished' | 'failed' = 'finished';
    let isCorrupted = false;
    let isRefused = false;
    const sinceMs = clock.monotonicMs();
    const transfer: OutgoingTransfer = this.#transfers.get(to) ?? { sinceMs, sentBytes: 0, totalBytes: 0 };
    this.#transfers.set(to, transfer);
    try {
      await this.#transfer(message, transfer, cancelling.signal);
    } catch (thrown) {
      outcome = 'failed';
      isCorrupted = hasCode(thrown, 'Corrupted');
      isRefused = hasCode(thrown, 'InvalidArgument');
      const reason = getErrorMessage(thrown);
      // Retries may fail for the same reason for hours. Log it once; the pending wait reports it afterwards.
      if (reason !== transfer.failure?.reason)
        logger.log('warn', 'could not send a snapshot; retrying', { to, reason });
      transfer.failure = { reason, atMs: clock.monotonicMs() };
    }
    if (this.#active.get(to) !== cancelling) return;
    this.#active.delete(to);
    if (outcome === 'finished') this.#transfers.delete(to);
    const held = this.#held.get(to);
    if (outcome === 'finished' || isCorrupted) this.#releaseSnapshot(to);
    else if (held) {
      held.isRefused = isRefused;
      held.expiry = clock.after(RESUME_MS, () => this.#releaseSnapshot(to));
    }
    reportSnapshot(to, outcome);
  }

  #waits(): readonly Wait[] {
    const nowMs = this.#options.ports.clock.monotonicMs();
    return [...this.#transfers].flatMap(([to, { failure, sentBytes, sinceMs, totalBytes }]) => {
      // No attempt follows if the follower was removed or has caught up in another way.
      if (!this.#active.has(to) && nowMs - (failure?.atMs ?? 0) >= RESUME_MS) {
        this.#transfers.delete(to);
        return [];
      }
      const reason = failure ? `; the last attempt failed: ${failure.reason}` : '';
      const details = `${sentBytes} of ${totalBytes} bytes sent${reason}`;
      return [{ what: `${to} to receive a snapshot`, sinceMs, details }];
    });
  }

  async #transfer(
    request: InstallSnapshotRequest,
    progress: OutgoingTransfer,
    signal: AbortSignal,
  ): Promise<void> {
    const { addSender, chunkTimeoutMs, node, ports, service } = this.#options;
    const to = node.members.findAddress(request.to);
    if (to === undefined) throw new Error(`the address of ${request.to} is unknown`);
    const channel = await ports.channels.channel(to, { signal });
    const snapshot = await this.#snapshotFor(request.to, signal);
    // It may be newer or older than the one the core requested; either serves the purpose.
    const { checksum, configuration, files, index, term } = snapshot;
    const totalBytes = getContentBytes(snapshot);
    const header = addSender({ ...request, snapshot: { index, term, configuration } });
    progress.totalBytes = totalBytes;
    const sendChunk: SendChunk = async (offset, data) => {
      const isLast = data.length === 0 || offset + data.length === totalBytes;
      const payload = encodeSnapshotChunk({ header, totalBytes, checksum, files, offset, data });
      const timeoutMs = isLast ? FINAL_CHUNK_FACTOR * chunkTimeoutMs : chunkTimeoutMs;
      progress.sentBytes = decodeReceivedBytes(
        await channel.call(service, INSTALL, payload, { signal, timeoutMs }),
      );
      return progress.sentBytes;
    };
    await sendChunks(snapshot, sendChunk);
  }

  /**
   * Returns the snapshot of an interrupted transfer if the log still has the entries after it; otherwise, or
   * if the follower has refused it, the newest.
   */
  async #snapshotFor(to: NodeId, signal: AbortSignal): Promise<StoredSnapshot> {
    const { log } = this.#options;
    const held = this.#held.get(to);
    held?.expiry?.cancel();
    const minIndex = held?.isRefused ? (log.snapshot()?.index ?? 0) : log.firstIndex() - 1;
    if (held && held.snapshot.index >= minIndex) return held.snapshot;
    this.#releaseSnapshot(to);
    const snapshot = await log.readSnapshot();
    if (!snapshot) throw new Error('the log has no snapshot');
    if (signal.aborted) {
      await snapshot.close();
      throw new Error('the transfer was cancelled');
    }
    this.#held.set(to, { snapshot });
    return snapshot;
  }

  #releaseSnapshot(to: NodeId): void {
    const held = this.#held.get(to);
    if (!held) return;
    this.#held.delete(to);
    held.expiry?.cancel();
    held.snapshot.close().catch((thrown: unknown) => {
      this.#options.ports.logger.log('warn', 'could not close a snapshot', {
        reason: getErrorMessage(thrown),
      });
    });
  }
}

/** Transfers snapshots between servers, in both directions. */
export class SnapshotTransfers {
  readonly #options: SnapshotTransfersOptions;
  readonly #sender: SnapshotSender;
  readonly #receiver: SnapshotReceiver;
  readonly #rejections: ThrottledLogger;
  /** Positions of complete snapshots passed to the core, until it installs or ignores them. */
  readonly #received = new Set<string>();

  constructor(options: SnapshotTransfersOptions) {
    this.#options = options;
    this.#sender = new SnapshotSender(options);
    this.#receiver = new SnapshotReceiver(options.log, options.maxBytes);
    this.#rejections = new ThrottledLogger(options.ports.logger, options.ports.clock);
  }

  /** See `SnapshotSender.oldestSent`. */
  get oldestSent(): number | undefined {
    return this.#sender.oldestSent;
  }

  send(message: InstallSnapshotRequest): void {
    this.#sender.send(message);
  }

  /** Cancels all transfers. Must be called when this node loses leadership or stops. */
  cancelAll(): void {
    this.#sender.cancelAll();
  }

  /**
   * Stores a chunk. After the last one, passes the snapshot's message to the core.
   *
   * @returns The number of bytes received so far.
   * @throws DecoraftError `NotLeader` for a chunk from an earlier term; also like `SnapshotReceiver.take`.
   */
  async receive(chunk: SnapshotChunk): Promise<number> {
    const { message } = chunk.header;
    this.#checkTerm(message);
    const { bytes, isComplete } = await this.#store(chunk);
    this.#checkTerm(message);
    if (isComplete) {
      this.#received.add(describePosition(message.snapshot));
      this.#options.step(message);
    }
    return bytes;
  }

  /** The leader keeps resending a refused snapshot, so the reason is logged at a limited rate. */
  async #store(chunk: SnapshotChunk): Promise<SnapshotProgress> {
    try {
      return await this.#receiver.take(chunk);
    } catch (thrown) {
      const error = DecoraftError.from(thrown);
      if (error.code === 'InvalidArgument') {
        logRejection(
          this.#rejections,
          chunk.header.message.from,
          `refused a snapshot: ${getErrorMessageWithoutCode(error)}`,
        );
      }
      throw thrown;
    }
  }

  /** Returns the snapshot that the core installs, and forgets all others: the core has ignored them. */
  takeReceived(snapshot: SnapshotMetadata | undefined): SnapshotMetadata | undefined {
    const isHere = snapshot !== undefined && this.#received.has(describePosition(snapshot));
    if (this.#received.size > 0) this.#receiver.forget();
    this.#received.clear();
    assertInvariant(isHere || !snapshot, 'the core must only install snapshots that are complete');
    return snapshot;
  }

  #checkTerm({ term }: InstallSnapshotRequest): void {
    if (term >= this.#options.node.status().term) return;
    throw new DecoraftError('NotLeader', `the snapshot comes from term ${term}, which has ended`);
  }
}

function describePosition({ index, term }: SnapshotMetadata): string {
  return `${index}/${term}`;
}
