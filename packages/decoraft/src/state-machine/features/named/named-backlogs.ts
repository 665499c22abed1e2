import { ByteReader, ByteWriter } from '../../../base/index.js';
import type { EventSnapshot } from '../../replica/events/topic.js';
import { PIECE_BYTES } from '../../state/state-source.js';
import type { NamedTopic } from './named-topic.js';

/**
 * The unacknowledged events of named subscriptions in snapshots. They may be many, so they are not in the
 * head, which is encoded at once, but streamed as the state of `SubscriptionsMachine`. A chunk is the name of
 * a subscription and some of its events. The head has the version of this format.
 */
export class NamedBacklogs {
  /** The subscriptions of the group. Sorted by name: the order must be the same on every replica. */
  topics: readonly NamedTopic[] = [];
  /** Events by the name of their subscription, from {@link read} until {@link install}. */
  #restored = new Map<string, EventSnapshot[]>();

  /** Returns the chunks of the current events. Events never change, so commands may run meanwhile. */
  write(): Generator<Uint8Array> {
    return writeChunks(this.topics.map((topic) => [topic.name, topic.from(0)]));
  }

  read(chunks: Iterable<Uint8Array>): void {
    this.#restored = new Map();
    for (const chunk of chunks) {
      const reader = new ByteReader(chunk);
      const name = reader.text();
      const events = this.#restored.get(name) ?? [];
      this.#restored.set(name, events);
      while (reader.remaining > 0)
        events.push({ position: { index: reader.u53(), ordinal: reader.u32() }, value: reader.bytes() });
    }
  }

  /** Adds the events that were read to the topics from the head of the same snapshot. */
  install(): void {
    for (const topic of this.topics) {
      for (const { position, value } of this.#restored.get(topic.name) ?? []) topic.publish(position, value);
      this.#restored.delete(topic.name);
    }
  }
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
