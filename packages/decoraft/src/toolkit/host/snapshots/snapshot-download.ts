import { ByteWriter, DecoraftError, getErrorMessage, hasCode } from '../../base/index.js';
import { GROUP_METHOD } from '../../protocol/index.js';
import { getContentBytes, type LogStore } from '../../raft/index.js';
import { methodId } from '../../rpc/index.js';
import type { Channels, HostPorts } from '../common/ports.js';
import { callPeer } from '../peers/call-peer.js';
import {
  decodeSnapshotOffer,
  encodeSnapshotRequest,
  type MemberIdentity,
  type SnapshotOffer,
} from './snapshot-messages.js';

const READ = methodId(GROUP_METHOD.readSnapshot);
/** Each write wakes a thread. */
const WRITE_BYTES = 2 ** 19;
/** The member may have to take a snapshot first. It continues with that after a timeout. */
const OFFER_TIMEOUT_MS = 10_000;

interface DownloadOptions {
  readonly log: LogStore;
  readonly channels: Pick<Channels, 'withOwnChannel'>;
  readonly service: number;
  /** This node. */
  readonly member: MemberIdentity;
  /** The node that has made the offer. */
  readonly address: string;
  /** Must abort before the next download to this log begins. No write starts afterwards. */
  readonly signal: AbortSignal;
}

/**
 * Makes another member keep a snapshot open for this node.
 *
 * @throws DecoraftError Like `callPeer`, but the member's `DiskFailed` becomes `Unavailable`: it must not stop this node.
 */
export async function requestOffer(
  ports: HostPorts,
  call: Pick<DownloadOptions, 'address' | 'service' | 'signal'> & { readonly method: string },
  payload: Uint8Array,
): Promise<SnapshotOffer> {
  try {
    return decodeSnapshotOffer(await callPeer(ports, { ...call, payload, timeoutMs: OFFER_TIMEOUT_MS }));
  } catch (cause) {
    throw hasCode(cause, 'DiskFailed')
      ? new DecoraftError('Unavailable', getErrorMessage(cause), { cause })
      : cause;
  }
}

/**
 * Copies an offered snapshot to the disk, ready to be installed. Continues an earlier attempt at the same
 * snapshot, also after a restart; another snapshot replaces that one (checklist C31).
 *
 * @throws DecoraftError Like `IncomingSnapshot` and `openChannel`; `Unavailable` for any error of the sender.
 */
export function downloadSnapshot(
  { header, ...contents }: SnapshotOffer,
  options: DownloadOptions,
): Promise<void> {
  const { address, channels, log, member, service, signal } = options;
  const description = { ...header.message.snapshot, ...contents };
  return channels.withOwnChannel(address, signal, async (channel) => {
    signal.throwIfAborted();
    const incoming = await log.receiveSnapshot(description);
    let offset = incoming.receivedBytes;
    const request = encodeSnapshotRequest({ member, index: description.index, offset });
    for await (const chunk of gather(channel.stream(service, READ, request, { signal }))) {
      signal.throwIfAborted();
      await incoming.write(chunk);
      offset += chunk.length;
      if (offset !== incoming.receivedBytes) break;
    }
    signal.throwIfAborted();
    if (incoming.receivedBytes === getContentBytes(description) && (await incoming.finish())) return;
    const message = `a file of the snapshot was damaged; the transfer resumes at byte ${incoming.receivedBytes}`;
    throw new DecoraftError('Unavailable', message);
  });
}

/** Joins items for the disk, also those before an error. A chunk is only valid until the next is requested. */
async function* gather(items: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const chunk = new ByteWriter();
  try {
    for await (const item of items) {
      if (chunk.raw(item).length < WRITE_BYTES) continue;
      yield chunk.finish();
      chunk.reset();
    }
    yield chunk.finish();
  } catch (cause) {
    yield chunk.finish();
    // The sender's `DiskFailed` must not stop this node.
    throw new DecoraftError('Unavailable', `the download ended: ${getErrorMessage(cause)}`, { cause });
  }
}
