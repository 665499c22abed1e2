/**
 * The one place that translates errors between nodes. A node that calls a peer for a client must not pass on
 * errors about that hop: the client would take them to be about its own call, token or node.
 */
import {
  createRefusal,
  DecoraftError,
  type ErrorCode,
  getDetail,
  getErrorMessageWithoutCode,
  isOutOfService,
} from '../../base/index.js';
import type { Channel } from '../../rpc/index.js';
import type { Channels } from '../common/ports.js';

/** Whether a peer is silent or its last connection has failed, so that another one should be tried first. */
export function isLost(channels: Pick<Channels, 'lastError' | 'peek'>, address: string): boolean {
  return channels.peek(address)?.isSilent ?? channels.lastError(address) !== undefined;
}

/**
 * Returns the channel on which to forward a request.
 *
 * @throws DecoraftError `Unavailable` for any failure or a silent peer; `Cancelled` if `signal` aborts.
 */
export async function reachPeer(
  channels: Pick<Channels, 'channel'>,
  address: string,
  signal: AbortSignal,
): Promise<Channel> {
  const channel = await channels.channel(address, { signal }).catch((thrown: unknown) => {
    throw signal.aborted ? thrown : createUnreachableError(address, thrown);
  });
  if (channel.isSilent) throw createUnreachableError(address, 'it does not respond');
  return channel;
}

/** Converts any failure to connect to a peer. */
export function createUnreachableError(address: string, reason: unknown): DecoraftError {
  return createRefusal('Unavailable', describeFailure(address, reason));
}

/**
 * Converts the error of a forwarded request. Errors about the request itself stay unchanged.
 *
 * @param signal Aborts when the original caller has left.
 */
export function toForwardingError(thrown: unknown, address: string, signal: AbortSignal): unknown {
  if (!(thrown instanceof DecoraftError) || signal.aborted) return thrown;
  const code = findCallerCode(thrown);
  if (code === undefined) return thrown;
  const { mayHaveHappened, retryAfterMs } = thrown;
  const message = describeFailure(address, thrown);
  // A stopped node refuses new requests, and marks those that it had appended.
  const isInDoubt = isOutOfService(thrown) ? getDetail(thrown, 'appended') === true : mayHaveHappened;
  if (isInDoubt) return new DecoraftError(code, message, { cause: thrown, mayHaveHappened: true });
  return createRefusal(code, message, retryAfterMs === undefined ? {} : { retryAfterMs });
}

/** Returns `undefined` if the error is meant for the caller. */
function findCallerCode(error: DecoraftError): ErrorCode | undefined {
  // Unchanged, the error would tell the client that the forwarding node has stopped.
  if (isOutOfService(error)) return 'NoLeader';
  // The caller still waits, so a node has cancelled the request.
  if (error.code === 'Cancelled') return 'Unavailable';
  // The handler of the peer has received the request.
  if (error.mayHaveHappened) return undefined;
  // The peer no longer runs the group, or refuses the credentials of the forwarding node.
  if (error.code === 'Unimplemented' || error.code === 'Unauthenticated') return 'Unavailable';
  return error.code === 'Overloaded' || error.code === 'Unavailable' ? error.code : undefined;
}

function describeFailure(address: string, reason: unknown): string {
  return `could not forward the request to ${address}: ${getErrorMessageWithoutCode(reason)}`;
}
