import { ByteReader, concatBytes } from '../../../base/index.js';
import type { ValueCodec } from '../../api/machine.js';
import type { Message } from '../../replica/common/delivery.js';
import { readMessage } from '../../replica/messages/message.js';
import { join } from './exchange.js';
import type { Item } from './items.js';
import type { Link } from './split-state.js';

/**
 * Returns the messages that one end of a link has sent, and that the other has not taken. The states of both ends
 * must fit together: see `replay/cut.ts`.
 */
export function listMessagesInFlight(
  codec: ValueCodec,
  sender: Link,
  receiver: Link | undefined,
): readonly Message[] {
  const messages: Message[] = [];
  let incomplete = receiver?.incomplete ?? [];
  for (const part of sender.outgoing.filter(({ number }) => number > (receiver?.received ?? 0))) {
    const joined = join({ incomplete }, part);
    incomplete = part.isLast ? [] : joined;
    if (!part.isLast || joined.length === 0) continue;
    const item = codec.decode(concatBytes(joined.map(({ bytes }) => bytes))) as Item;
    if (item.kind === 'message') messages.push(readMessage(new ByteReader(item.bytes)));
  }
  return messages;
}
