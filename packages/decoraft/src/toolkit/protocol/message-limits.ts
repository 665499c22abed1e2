import { DecoraftError } from '../base/index.js';

/**
 * # Size limits
 *
 * Every limit follows from one number: `maxMessageBytes` of `RpcLimits`, here M, 16 MiB by default and at
 * least 1 MiB. Each side of a connection announces its own M, and the other side sends no larger WebSocket
 * message.
 *
 * | what                                    | at most                     | what is larger                               |
 * | --------------------------------------- | --------------------------- | -------------------------------------------- |
 * | metadata of a call                      | 8 KiB                       | `InvalidArgument`, not sent                  |
 * | request: command, query or subscription | M of the node − 64 KiB      | `InvalidArgument`, not logged                |
 * | request of a user                       | 2 × the next, or 1 MiB      | `InvalidArgument`, not sent                  |
 * | arguments of a user                     | `quotas.argumentBytes`      | `InvalidArgument`                            |
 * | arguments of a user's batch of commands | 128 KiB                     | `InvalidArgument`, not logged                |
 * | parameters of a subscription            | 16 KiB                      | `InvalidArgument`, not logged                |
 * | batch of commands or queries            | 256 calls and 128 KiB       | the rest goes into the next request          |
 * | log entry                               | a request and 4 KiB         | cannot exist                                 |
 * | result, whole reply                     | M of the client             | `ResultTooLarge`; a command stays applied    |
 * | event                                   | `pendingEventBytes`, 64 MiB | `SubscriptionOverflow` on all replicas       |
 * | part of a log entry or of an event      | 256 KiB                     | entries and events travel in parts           |
 * | chunk of a snapshot or of a backup      | 32 KiB or 128 KiB           | snapshots travel in chunks                   |
 * | page of a collection                    | 512 KiB, or one element     | the rest comes with the next page            |
 * | message                                 | M of its receiver           | closes the connection; the rows above fit    |
 *
 * Only requests and results depend on M. Messages between nodes are cut to sizes below the smallest M, so two
 * nodes with different M, for example during a rolling change, always understand each other.
 */

/** The smallest `maxMessageBytes` of a node or client: all that nodes send on their own fits. */
export const MIN_MESSAGE_BYTES = 1_048_576;

/** The most commands or queries in one request. */
export const MAX_BATCH_CALLS = 256;

/**
 * Clients add no call to a request if its arguments would then exceed this size. A larger call travels alone.
 */
export const MAX_BATCH_ARGUMENT_BYTES = 131_072;

/** The largest encoded parameters of a subscription. Every replica keeps them in memory. */
export const MAX_SUBSCRIPTION_ARGUMENT_BYTES = 16_384;

/**
 * The largest part of a log entry or of an event in one message. Heartbeats wait for no more than one part.
 */
export const MAX_PART_BYTES = 262_144;

/**
 * The size by which a request must stay below `maxMessageBytes`. The reply to a query is then large enough
 * for a value that a command has stored, with its key, version and position.
 */
export const REQUEST_HEADROOM_BYTES = 65_536;

/** @throws DecoraftError `InvalidArgument` for a `maxMessageBytes` below {@link MIN_MESSAGE_BYTES}. */
export function checkMaxMessageBytes(maxMessageBytes: number): void {
  if (maxMessageBytes >= MIN_MESSAGE_BYTES) return;
  const message = `limits.maxMessageBytes is ${maxMessageBytes}; it must be at least ${MIN_MESSAGE_BYTES}`;
  throw new DecoraftError('InvalidArgument', message);
}

/**
 * Checks the size of a command, query or subscription before it is executed or logged.
 *
 * @param maxMessageBytes The limit of the node that checks.
 * @throws DecoraftError `InvalidArgument`
 */
export function checkRequestBytes(bytes: number, maxMessageBytes: number): void {
  const maxBytes = maxMessageBytes - REQUEST_HEADROOM_BYTES;
  if (bytes <= maxBytes) return;
  throw new DecoraftError(
    'InvalidArgument',
    `the request has ${bytes} bytes, but the node accepts ${maxBytes}; nothing was executed. ` +
      `Send smaller arguments, or raise limits.maxMessageBytes (${maxMessageBytes}) on all nodes and clients`,
    { data: { appended: false, bytes, maxBytes } },
  );
}

/** Returns as how many subscriptions or live queries one counts whose arguments have this size. */
export function getWeight(bytes: number): number {
  return 1 + Math.floor(bytes / 256);
}
