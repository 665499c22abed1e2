import { DecoraftError, getErrorMessage, type Timer } from '../../base/index.js';
import { getContentBytes, type LogStore, type StoredSnapshot } from '../../raft/index.js';
import { WHOLE_PAYLOAD_BYTES } from '../../rpc/index.js';
import type { HostPorts } from '../common/ports.js';
import type { SnapshotRequest } from './snapshot-messages.js';

/** Time for which a snapshot and the entries after it are kept for a member that makes no progress. */
export const RESUME_MS = 60_000;

interface Offered {
  readonly snapshot: StoredSnapshot;
  sentBytes: number;
  /** Offers and reads in progress. */
  users: number;
  expiry?: Timer;
}

/** Keeps one snapshot open for each member that needs one, so that an interrupted download can resume. */
export class OfferedSnapshots {
  readonly #log: LogStore;
  readonly #ports: Pick<HostPorts, 'clock' | 'logger'>;
  readonly #byMember = new Map<string, Offered>();

  constructor(log: LogStore, ports: Pick<HostPorts, 'clock' | 'logger'>) {
    this.#log = log;
    this.#ports = ports;
  }

  get indexes(): readonly number[] {
    return Array.from(this.#byMember.values(), ({ snapshot }) => snapshot.index);
  }

  describeProgress(id: string): string {
    const offered = this.#byMember.get(id);
    return offered
      ? `${offered.sentBytes} of ${getContentBytes(offered.snapshot)} bytes sent`
      : 'nothing sent';
  }

  /** Calls `use` with the member's earlier snapshot, or with the newest if that one is before `minIndex`. */
  async offer<Result>(
    id: string,
    { minIndex, signal }: { readonly minIndex: number; readonly signal: AbortSignal },
    use: (snapshot: StoredSnapshot) => Result | Promise<Result>,
  ): Promise<Result> {
    let offered = this.#byMember.get(id);
    if (!offered || offered.snapshot.index < minIndex) {
      const snapshot = await this.#log.readSnapshot();
      if (!snapshot) throw new DecoraftError('Unavailable', 'the log has no snapshot');
      if (signal.aborted) await snapshot.close();
      signal.throwIfAborted();
      this.close(id);
      this.#byMember.set(id, (offered = { snapshot, sentBytes: 0, users: 0 }));
    }
    const release = this.#hold(id, offered);
    try {
      return await use(offered.snapshot);
    } finally {
      release();
    }
  }

  /** Yields the rest of an offered snapshot. A chunk is only valid until the next is requested. */
  async *read({ index, member: { id }, offset }: SnapshotRequest): AsyncGenerator<Uint8Array> {
    const offered = this.#byMember.get(id);
    if (offered?.snapshot.index !== index)
      throw new DecoraftError('Unavailable', `the snapshot at index ${index} is not offered to ${id}`);
    const release = this.#hold(id, offered);
    try {
      offered.sentBytes = offset;
      for await (const piece of offered.snapshot.contents(offset)) {
        for (let at = 0; at < piece.length; at += WHOLE_PAYLOAD_BYTES)
          yield piece.subarray(at, at + WHOLE_PAYLOAD_BYTES);
        offered.sentBytes += piece.length;
      }
    } catch (thrown) {
      // The log may have an intact one.
      if (this.#byMember.get(id) === offered) this.close(id);
      throw thrown;
    } finally {
      release();
    }
  }

  close(id: string): void {
    const offered = this.#byMember.get(id);
    this.#byMember.delete(id);
    offered?.expiry?.cancel();
    offered?.snapshot.close().catch((thrown: unknown) => {
      this.#ports.logger.log('warn', 'could not close a snapshot', { reason: getErrorMessage(thrown) });
    });
  }

  closeAll(): void {
    for (const id of this.#byMember.keys()) this.close(id);
  }

  /** Suspends the expiry until the result is called. */
  #hold(id: string, offered: Offered): () => void {
    offered.users++;
    offered.expiry?.cancel();
    return () => {
      if (--offered.users === 0 && this.#byMember.get(id) === offered)
        offered.expiry = this.#ports.clock.after(RESUME_MS, () => this.close(id));
    };
  }
}
