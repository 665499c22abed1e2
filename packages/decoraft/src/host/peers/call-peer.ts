import { DecoraftError, onAbort } from '../../base/index.js';
import { methodId } from '../../rpc/index.js';
import type { Channels, HostPorts } from '../common/ports.js';

export interface PeerCall {
  readonly address: string;
  readonly service: number;
  /** A value of `GROUP_METHOD`. */
  readonly method: string;
  readonly payload: Uint8Array;
  /** Includes the time to connect. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
}

/**
 * Calls another node once, over the shared connection to it.
 *
 * @throws DecoraftError The node's own error; `Unavailable` without a response in time; `Cancelled` if the
 *   signal aborts.
 */
export async function callPeer(
  { channels, clock }: Pick<HostPorts, 'clock'> & { readonly channels: Pick<Channels, 'channel'> },
  { address, method, payload, service, signal: cancelled, timeoutMs }: PeerCall,
): Promise<Uint8Array> {
  const ending = new AbortController();
  const { signal } = ending;
  const timer = clock.after(timeoutMs, () => ending.abort());
  const removeListener = onAbort(cancelled, () => ending.abort());
  try {
    const channel = await channels.channel(address, { signal });
    return await channel.call(service, methodId(method), payload, { timeoutMs, signal });
  } catch (thrown) {
    if (!signal.aborted || cancelled?.aborted) throw thrown;
    const message = `${address} did not respond within ${Math.round(timeoutMs)} ms`;
    throw new DecoraftError('Unavailable', message, { mayHaveHappened: true });
  } finally {
    timer.cancel();
    removeListener();
  }
}
