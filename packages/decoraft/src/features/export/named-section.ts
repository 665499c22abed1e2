/**
 * Named subscriptions in snapshots. The head lists them. Their unacknowledged events may be many, so they are
 * streamed: a chunk is the name of a subscription and some of its events.
 */
import { ByteReader, ByteWriter } from '../../toolkit/base/index.js';
import { canonicalEncode, type SessionId, type SubscriptionId } from '../../toolkit/protocol/index.js';
import type { EventSnapshot } from '../../toolkit/state-machine/events/topic.js';
import {
  assertUncorrupted,
  decodeSectionHead,
  type Section,
} from '../../toolkit/state-machine/sections/sections.js';
import { PIECE_BYTES } from '../../toolkit/state-machine/fields/state-source.js';
import { NamedTopic } from './named-topic.js';

interface SavedTopic extends Pick<NamedTopic, 'acknowledged' | 'hasOverflowed' | 'selection' | 'whenFull'> {
  readonly consumers: readonly { readonly id: SubscriptionId; readonly session: SessionId }[];
}

/** @param replace Installs the topics of a snapshot. */
export function createNamedSection(
  getTopics: () => readonly NamedTopic[],
  replace: (topics: readonly NamedTopic[]) => void,
): Section {
  return {
    name: 'export.subscriptions',
    save() {
      const topics = getTopics();
      if (topics.length === 0) return undefined;
      // Events never change, so copies of the lists suffice.
      return {
        head: canonicalEncode(topics.map(toSaved)),
        chunks: writeChunks(topics.map((topic) => [topic.name, topic.from(0)])),
      };
    },
    decode(data, { sessions }) {
      const topics = data ? decodeHead(data.head).map(fromSaved) : [];
      const known = new Set(topics.length > 0 ? sessions.map(({ id }) => id) : []);
      for (const { id, session } of topics.flatMap(({ subscriptions }) => [...subscriptions]))
        assertUncorrupted(known.has(session), `consumer ${id} belongs to the missing session ${session}`);
      for (const chunk of data?.chunks ?? []) readChunk(new ByteReader(chunk), topics);
      return () => replace(topics);
    },
    // The subscriptions stay with their events. Their consumers have ended with the sessions.
    convertForRestore: (head) =>
      canonicalEncode(decodeHead(head).map((topic) => ({ ...topic, consumers: [] }))),
  };
}

function toSaved(topic: NamedTopic): SavedTopic {
  const { acknowledged, hasOverflowed, selection, whenFull } = topic;
  const consumers = Array.from(topic.subscriptions, ({ id, session }) => ({ id, session }));
  return { selection, whenFull, hasOverflowed, acknowledged, consumers };
}

/** Returns a topic without events. */
function fromSaved(saved: SavedTopic): NamedTopic {
  const topic = new NamedTopic(saved.selection);
  topic.whenFull = saved.whenFull;
  topic.hasOverflowed = saved.hasOverflowed;
  topic.acknowledged = saved.acknowledged;
  for (const { id, session } of saved.consumers) topic.subscribe(id, session);
  return topic;
}

const decodeHead = (head: Uint8Array) => decodeSectionHead(head) as readonly SavedTopic[];

function* writeChunks(backlogs: readonly [string, readonly EventSnapshot[]][]): Generator<Uint8Array> {
  for (const [name, events] of backlogs) {
    for (let at = 0; at < events.length;) {
      const writer = new ByteWriter(1_024).text(name);
      while (at < events.length && writer.length < PIECE_BYTES) {
        const { position, value } = events[at++]!;
        writer.u53(position.index).u32(position.ordinal).bytes(value);
      }
      yield writer.finish();
    }
  }
}

function readChunk(reader: ByteReader, topics: readonly NamedTopic[]): void {
  const name = reader.text();
  const topic = topics.find((other) => other.name === name);
  assertUncorrupted(topic !== undefined, 'some events belong to no subscription');
  while (reader.remaining > 0) topic.publish({ index: reader.u53(), ordinal: reader.u32() }, reader.bytes());
}
