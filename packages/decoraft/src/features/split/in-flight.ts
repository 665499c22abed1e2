import { ByteReader, concatBytes } from '../../toolkit/base/index.js';
import { canonicalDecode } from '../../toolkit/protocol/index.js';
import type { Message } from '../../toolkit/state-machine/entry/delivery.js';
import { readMessage } from '../../toolkit/state-machine/messages/message.js';
import { join } from './exchange.js';
import type { Item } from './items.js';
import type { NeighbourLink } from './split-state.js';

/**
 * Returns the messages that one end of a link has sent, and that the other has not taken. The states of both ends
 * must fit together: see `features/replay/cut.ts`.
 */
export function listMessagesInFlight(
  sender: NeighbourLink,
  receiver: NeighbourLink | undefined,
): readonly Message[] {
  const messages: Message[] = [];
  let incomplete = receiver?.incomplete ?? [];
  for (const part of sender.outgoing.filter(({ number }) => number > (receiver?.received ?? 0))) {
    const joined = join({ incomplete }, part);
    incomplete = part.isLast ? [] : joined;
    if (!part.isLast || joined.length === 0) continue;
    const item = canonicalDecode(concatBytes(joined.map(({ bytes }) => bytes))) as Item;
    if (item.kind === 'message') messages.push(readMessage(new ByteReader(item.bytes)));
  }
  return messages;
}
