import { concatBytes, getErrorMessage, type Logger } from '../../base/index.js';
import { GROUP_METHOD, MAX_PART_BYTES, MIN_MESSAGE_BYTES } from '../../protocol/index.js';
import type { AppendRequest, NodeId } from '../../raft/index.js';
import { methodId } from '../../rpc/index.js';
import type { Channels } from '../common/ports.js';
import { type AddSender, encodeMessage, entriesSize } from './raft-messages.js';

const STEP_IN_PARTS = methodId(GROUP_METHOD.stepInParts);
/** Leaves room for the envelope: every node accepts the whole message. */
const MAX_WHOLE_BYTES = MIN_MESSAGE_BYTES - 4_096;

export interface LargeAppendsOptions {
  readonly service: number;
  readonly channels: Channels;
  readonly logger: Logger;
  readonly addSender: AddSender;
}

/** Queued requests to one follower. The first is large. */
interface Transfer {
  readonly term: number;
  readonly queue: AppendRequest[];
  /** The index of the last entry in flight or in the queue. */
  lastIndex: number;
  readonly cancelling: AbortController;
}

/**
 * Splits AppendRequests that exceed the size of an RPC message. Entries of any size reach every follower,
 * whatever `maxMessageBytes` the two nodes use, and heartbeats pass between the parts.
 *
 * Later requests to the same follower wait until the large one has arrived, because the follower would reject
 * them before it.
 */
export class LargeAppends {
  readonly #options: LargeAppendsOptions;
  readonly #sendWhole: (message: AppendRequest, address: string) => void;
  readonly #transfers = new Map<NodeId, Transfer>();

  /** @param sendWhole Sends a request that fits one RPC message. */
  constructor(options: LargeAppendsOptions, sendWhole: (message: AppendRequest, address: string) => void) {
    this.#options = options;
    this.#sendWhole = sendWhole;
  }

  /** @returns True if this class sends or drops the request; false if the caller must send it now. */
  take(message: AppendRequest, address: string): boolean {
    const { entries, previousIndex, term, to } = message;
    const lastIndex = previousIndex + entries.length;
    const current = this.#transfers.get(to);
    if (current?.term === term) {
      // Drop it: Raft repeats unacknowledged requests, and heartbeats carry the commit index.
      if (entries.length === 0 || previousIndex < current.lastIndex) return true;
      current.queue.push(message);
      current.lastIndex = lastIndex;
      return true;
    }
    current?.cancelling.abort();
    this.#transfers.delete(to);
    if (!isLarge(message)) return false;
    const transfer = { term, queue: [message], lastIndex, cancelling: new AbortController() };
    this.#transfers.set(to, transfer);
    void this.#run(to, address, transfer);
    return true;
  }

  cancelAll(): void {
    for (const { cancelling } of this.#transfers.values()) cancelling.abort();
    this.#transfers.clear();
  }

  async #run(to: NodeId, address: string, transfer: Transfer): Promise<void> {
    const { cancelling, queue } = transfer;
    try {
      for (let next = queue.shift(); next && !cancelling.signal.aborted; next = queue.shift()) {
        if (isLarge(next)) await this.#sendInParts(next, address, cancelling.signal);
        else this.#sendWhole(next, address);
      }
    } catch (thrown) {
      if (cancelling.signal.aborted) return;
      const message = 'could not send a large entry to a follower; retrying';
      this.#options.logger.log('warn', message, { to, reason: getErrorMessage(thrown) });
    } finally {
      if (this.#transfers.get(to) === transfer) this.#transfers.delete(to);
    }
  }

  async #sendInParts(message: AppendRequest, address: string, signal: AbortSignal): Promise<void> {
    const { addSender, channels, service } = this.#options;
    const channel = await channels.channel(address, { signal });
    const header = encodeMessage(addSender({ ...message, entries: [] }));
    await channel.clientStream(service, STEP_IN_PARTS, header, split(encodeMessage(addSender(message))), {
      signal,
    });
  }
}

function isLarge({ entries }: AppendRequest): boolean {
  return entriesSize(entries) > MAX_WHOLE_BYTES;
}

async function* split(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += MAX_PART_BYTES) yield bytes.subarray(at, at + MAX_PART_BYTES);
}

/**
 * Joins the parts of large messages, one message at a time. A newer message replaces an older one, whose
 * sender has restarted or lost leadership. This also limits the memory that other nodes can use here.
 */
export class PartsReceiver {
  #current: AsyncIterable<Uint8Array> | undefined;

  /** @returns The whole message; `undefined` if another one has replaced it. Throws what `parts` throw. */
  async join(parts: AsyncIterable<Uint8Array>): Promise<Uint8Array | undefined> {
    this.#current = parts;
    const received: Uint8Array[] = [];
    for await (const part of parts) {
      if (this.#current !== parts) return undefined;
      received.push(part);
    }
    return concatBytes(received);
  }
}
