import {
  ByteReader,
  ByteWriter,
  DecoraftError,
  getErrorMessageWithoutCode,
  onAbort,
  systemClock,
} from '../base/index.js';
import type { Channel, ChannelOptions } from './channel.js';
import { ClientChannel, createCancelledError } from './client-channel.js';
import type { Connection, ConnectionEvents } from './connection.js';
import { resolveToken } from './credentials.js';
import { CloseCode, decodeError, readFrame, readHello, UPGRADE_ADVICE, writeHello } from './frames.js';
import { resolveLimits } from './limits.js';
import { webSocketDialer } from './websocket-dialer.js';

const DEFAULT_CONNECT_TIMEOUT_MS = 5_000;
/** An attempt that ends this long after its time limit was interrupted by a pause of the process. */
const PAUSE_MS = 1_000;

/**
 * Opens a channel; resolves after the hello exchange.
 *
 * @param address `host:port`, `[::1]:port`, or a `ws:` or `wss:` URL, optionally followed by `#<pin>`.
 * @throws DecoraftError `Unavailable` if the server does not respond in time or uses another protocol or
 *   version; `Cancelled` if the signal aborts; `InvalidArgument` for an invalid address; `Unauthenticated` if
 *   either side does not accept the other.
 */
export async function openChannel(address: string, options: ChannelOptions = {}): Promise<Channel> {
  const { clock = systemClock, connectTimeoutMs = DEFAULT_CONNECT_TIMEOUT_MS } = options;
  const lateMs = clock.monotonicMs() + connectTimeoutMs + PAUSE_MS;
  let wasPaused = false;
  const onEnd = (): void => void (wasPaused = clock.monotonicMs() > lateMs);
  // After a pause, a failure says nothing about the server, and the server may have closed a new channel already.
  try {
    const channel = await attemptOpening(address, options, onEnd);
    if (!wasPaused) return channel;
    channel.close();
  } catch (thrown) {
    if (!wasPaused) throw thrown;
  }
  return attemptOpening(address, options);
}

/** @param onEnd Called synchronously when the attempt succeeds or fails. */
async function attemptOpening(
  address: string,
  options: ChannelOptions,
  onEnd?: () => void,
): Promise<Channel> {
  const { transport = webSocketDialer(), clock = systemClock, signal } = options;
  const { connectTimeoutMs = DEFAULT_CONNECT_TIMEOUT_MS } = options;
  const limits = resolveLimits(options.limits);
  if (signal?.aborted) throw createCancelledError(signal);

  const opened = Promise.withResolvers<ClientChannel>();
  const dialing = new AbortController();
  let connection: Connection | undefined;
  let channel: ClientChannel | undefined;
  let isCancelled = false;
  /** The messages that have arrived before `dial` has resolved. */
  const earlyMessages: Uint8Array[] = [];

  const cancel = (error: DecoraftError) => {
    if (!isCancelled) onEnd?.();
    isCancelled = true;
    opened.reject(error);
    dialing.abort();
    connection?.close(CloseCode.normal, error.message);
  };
  const handleHello = (message: Uint8Array) => {
    if (!connection) return void earlyMessages.push(message);
    try {
      const frame = readFrame(new ByteReader(message));
      if (frame.kind === 'refuse') return cancel(decodeError(frame));
      channel = new ClientChannel({ ...options, connection, hello: readHello(message), limits, clock });
      if (!isCancelled) onEnd?.();
      opened.resolve(channel);
    } catch (cause) {
      const refusal = `${address} does not speak this protocol: ${getErrorMessageWithoutCode(cause)}`;
      cancel(new DecoraftError('Unavailable', refusal, { cause }));
    }
  };
  const events: ConnectionEvents = {
    message: (message) => (channel ? channel.receive(message) : handleHello(message)),
    drained: () => channel?.drained(),
    closed(code, reason) {
      if (channel) return channel.disconnected(code, reason);
      // Replace an older server's advice with ours, which also says how to move the data to this version.
      const advised = reason.replace(/upgrade the older side$/, UPGRADE_ADVICE);
      cancel(new DecoraftError('Unavailable', `${address} closed the connection with ${code}: ${advised}`));
    },
  };

  const release = onAbort(signal, () => signal && cancel(createCancelledError(signal)));
  const timer = clock.after(connectTimeoutMs, () =>
    cancel(new DecoraftError('Unavailable', `${address} did not respond within ${connectTimeoutMs} ms`)),
  );
  const dial = async () => {
    try {
      const { secret, tls } = options;
      const [target = '', pin = options.pin] = typeof address === 'string' ? address.split('#') : [address];
      const token = options.token === undefined ? undefined : await resolveToken(options.token);
      const credentials =
        (secret ?? tls ?? token ?? pin) === undefined ? undefined : { secret, tls, token, pin };
      const hello = new ByteWriter();
      writeHello({ reserve: () => hello }, limits, { token });
      const firstMessage = hello.finish();
      connection = await transport.dial(target, events, {
        credentials,
        firstMessage,
        limits,
        signal: dialing.signal,
      });
      if (isCancelled) return connection.close(CloseCode.normal, 'cancelled');
      if (!connection.hasSentFirstMessage) connection.send(firstMessage);
      for (const message of earlyMessages.splice(0)) events.message(message);
    } catch (error) {
      cancel(DecoraftError.from(error));
    }
  };
  try {
    void dial();
    return await opened.promise;
  } finally {
    timer.cancel();
    release();
  }
}
