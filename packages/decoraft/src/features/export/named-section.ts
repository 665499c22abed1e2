/**
 * Named subscriptions in snapshots. The head lists them. Their unacknowledged events may be many, so they are
 * streamed: a chunk is the name of a subscription and some of its events.
 */
import { ByteReader, ByteWriter } from '../../toolkit/base/index.js';
import {
  BEFORE_ALL_EVENTS,
  type OperationId,
  readMany,
  type SessionId,
  type SubscriptionId,
} from '../../toolkit/protocol/index.js';
import type { EventSnapshot } from '../../toolkit/state-machine/replica/events/topic.js';
import { assertUncorrupted, type Section } from '../../toolkit/state-machine/replica/common/sections.js';
import { readAscending, writeList } from '../../toolkit/state-machine/replica/snapshot/replica-snapshot.js';
import { PIECE_BYTES } from '../../toolkit/state-machine/fields/state-source.js';
import { NamedTopic } from './named-topic.js';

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
        head: encodeAll(topics),
        chunks: writeChunks(topics.map((topic) => [topic.name, topic.from(0)])),
      };
    },
    decode(data, { index, sessions }) {
      const topics = data ? decodeAll(data.head, index) : [];
      const known = new Set(topics.length > 0 ? sessions.map(({ id }) => id) : []);
      for (const { id, session } of topics.flatMap(({ subscriptions }) => [...subscriptions]))
        assertUncorrupted(known.has(session), `consumer ${id} belongs to the missing session ${session}`);
      for (const chunk of data?.chunks ?? []) readChunk(new ByteReader(chunk), topics);
      return () => replace(topics);
    },
    // The subscriptions stay with their events. Their consumers have ended with the sessions.
    convertForRestore(head, index) {
      const topics = decodeAll(head, index);
      for (const { subscriptions } of topics) subscriptions.clear();
      return encodeAll(topics);
    },
  };
}

function encodeAll(topics: readonly NamedTopic[]): Uint8Array {
  const writer = new ByteWriter();
  writeList(writer, topics, writeTopic);
  return writer.finish();
}

/** Returns topics without events. */
function decodeAll(head: Uint8Array, index: number): readonly NamedTopic[] {
  const reader = new ByteReader(head);
  const topics = readMany(reader, () => readTopic(reader, index));
  reader.end();
  return topics;
}

function writeTopic(writer: ByteWriter, topic: NamedTopic): void {
  const [name, machine, events] = topic.selection;
  const { index, ordinal } = topic.acknowledged ?? BEFORE_ALL_EVENTS;
  writeList(writer.text(name).text(machine), events, (to, id) => to.u32(id));
  writer.u8(Number(topic.whenFull === 'refuse')).u8(Number(topic.hasOverflowed));
  writer.u53(index).u32(ordinal);
  writeList(writer, [...topic.subscriptions], (to, { id, session }) => to.u53(id).u53(session));
}

function readTopic(reader: ByteReader, index: number): NamedTopic {
  const topic = new NamedTopic([
    reader.text(),
    reader.text(),
    readMany(reader, () => reader.u32() as OperationId),
  ]);
  topic.whenFull = reader.u8() === 1 ? 'refuse' : 'end';
  topic.hasOverflowed = reader.u8() === 1;
  const position = { index: reader.u53(), ordinal: reader.u32() };
  topic.acknowledged = position.index > 0 ? position : undefined;
  const addConsumer = () => topic.subscribe(reader.u53() as SubscriptionId, reader.u53() as SessionId);
  readAscending(reader, addConsumer, ({ id }) => id, index);
  return topic;
}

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
