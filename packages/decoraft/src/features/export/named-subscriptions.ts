/** Subscriptions that outlive sessions: see `named-subscriptions.ts` of `protocol/`. */
import {
  bytesToKey,
  compareText,
  DecoraftError,
  getErrorMessage,
  keyToBytes,
  type Principal,
} from '../../toolkit/base/index.js';
import {
  checkNamedSelection,
  createContract,
  type EventContracts,
  type EventPosition,
  formatPosition,
  type MachineId,
  machineId,
  MAX_NAMED_SUBSCRIPTIONS,
  type NamedSelection,
  type NamedSubscriptionRecord,
  type OldestEventRecord,
  parseCanonicalKey,
  splitNamedArguments,
  type StoredEvent,
  SUBSCRIPTIONS_MACHINE,
  SUBSCRIPTIONS_NAME,
  toJson,
  type WhenFull,
} from '../../toolkit/protocol/index.js';
import type { Topic } from '../../toolkit/state-machine/index.js';
import type { DeliveryNotice } from '../../toolkit/state-machine/entry/entry-result.js';
import {
  eventPrefix,
  getEventPrefix,
  parseEventPrefix,
} from '../../toolkit/state-machine/events/event-keys.js';
import type { EventSink, NewEvent, SinkTopics } from '../../toolkit/state-machine/events/event-sink.js';
import type { PublishedEvent } from '../../toolkit/state-machine/events/topic.js';
import type { ActivatedOperations } from '../../toolkit/state-machine/machines/machine-versions.js';
import type { RegisteredMachine } from '../../toolkit/state-machine/machines/registration.js';
import type { ReplicaCore } from '../../toolkit/state-machine/replica/replica-core.js';
import type {
  GroupTable,
  NamedTopics,
  ReplicaFeature,
  SystemCalls,
} from '../../toolkit/state-machine/seams/seams.js';
import { ShortageError } from '../../toolkit/state-machine/entry/shortage.js';
import { NamedCalls, SubscriptionsMachine } from './named-calls.js';
import { createNamedSection } from './named-section.js';
import { createNamedTable } from './named-table.js';
import { getTopicKey, NamedTopic, type PendingLimits, readPosition } from './named-topic.js';
import type { Semantics } from '../../toolkit/state-machine/semantics/versions.js';

const MAX_SHOWN_LENGTH = 10_000;

/** The named subscriptions of a group. Part of the replicated state: only `apply` changes it. */
export class NamedSubscriptions implements ReplicaFeature, NamedTopics, EventSink, SinkTopics {
  static readonly feature = 'export';

  readonly named: NamedTopics = this;
  readonly calls: SystemCalls;
  readonly section = createNamedSection(
    () => this.all,
    (topics) => this.#replaceAll(topics),
  );
  readonly groupTables: readonly GroupTable[];
  readonly events: EventSink = this;
  readonly topics: SinkTopics = this;
  readonly machine = SUBSCRIPTIONS_MACHINE;
  readonly #core: ReplicaCore;
  /** Sorted by name: the order must be the same on every replica. */
  #all: readonly NamedTopic[] = [];
  #byKey = new Map<string, NamedTopic>();
  /** By {@link eventPrefix}, without those that have overflowed. */
  #byEvent = new Map<string, NamedTopic[]>();

  constructor(core: ReplicaCore) {
    this.#core = core;
    this.calls = new NamedCalls(core, this);
    this.groupTables = [
      createNamedTable(
        core,
        () => this.all,
        (topics) => this.#replaceAll(topics),
      ),
    ];
    core.register(SUBSCRIPTIONS_NAME, new SubscriptionsMachine());
  }

  get #rules(): Semantics['events'] {
    return this.#core.semantics.events;
  }

  get all(): readonly NamedTopic[] {
    return this.#all;
  }

  /** The limits of each subscription. They do not depend on what the others hold. */
  get share(): PendingLimits {
    return this.#getShare(this.all.length);
  }

  findLimits(key: string): PendingLimits | undefined {
    return this.topic(key) && this.share;
  }

  findEventKey(topic: Topic, number: number): string | undefined {
    return topic instanceof NamedTopic ? this.getEventKey(topic, topic.at(number)!) : undefined;
  }

  topic(key: string): NamedTopic | undefined {
    return this.#byKey.get(key);
  }

  get isActive(): boolean {
    return this.#byEvent.size > 0;
  }

  takes(prefix: string): boolean {
    return this.#byEvent.has(prefix);
  }

  /** Returns the prefixes of all events that are taken, and whether a subscription refuses commands for each. */
  listEvents(): readonly (readonly [string, boolean])[] {
    return Array.from(this.#byEvent, ([prefix, topics]) => [
      prefix,
      topics.some(({ whenFull }) => whenFull === 'refuse'),
    ]);
  }

  ofEvent(key: string): readonly NamedTopic[] {
    return this.#byEvent.get(getEventPrefix(key)) ?? [];
  }

  /**
   * Runs {@link CREATE_NAMED}.
   *
   * @throws DecoraftError `InvalidArgument` if the name has other events; `SubscriptionOverflow`; `NotFound`;
   *   `Unimplemented` for an unknown event; `Overloaded` if the group has no room for another.
   */
  create(selection: NamedSelection, whenFull: WhenFull | null): EventContracts {
    checkNamedSelection(selection);
    const known = this.#findOpen(selection);
    if (!known && !whenFull) throw createDeletedError(selection);
    const table = this.#getTable(selection);
    if (!known) this.#assertRoomForAnother();
    const topic = known ?? new NamedTopic(selection);
    topic.whenFull = whenFull ?? topic.whenFull;
    if (!known) this.#replaceAll([...this.all, topic]);
    this.#core.features.settingsChanged();
    const contracts = selection[2].map((id) => createContract(table.operations.get(id)!, table.types));
    const indexOffset = this.#core.indexOffset.value;
    return { version: table.activated.version, contracts, ...(indexOffset > 0 && { indexOffset }) };
  }

  /** Runs {@link DELETE_NAMED}. Returns false if there is no such subscription. */
  delete(selection: NamedSelection): boolean {
    const topic = this.#find(selection);
    if (!topic) return false;
    this.#replaceAll(this.all.filter((other) => other !== topic));
    this.#core.features.settingsChanged();
    this.#core.effects.addNotices(this.#endConsumers(topic, createDeletedError(selection)));
    return true;
  }

  machineRemoved(machine: MachineId): void {
    for (const topic of this.all) if (topic.machine === machine) this.delete(topic.selection);
  }

  /** Runs {@link SKIP_NAMED}. */
  skip(selection: NamedSelection, position: string, principal: Principal | undefined): boolean {
    const topic = this.#find(selection);
    if (!topic?.first || formatPosition(readPosition(topic.first)) !== position) return false;
    topic.skip();
    const reason = `subscription ${topic.name}: ${principal?.id ?? 'an operator'} has skipped the event ${position}`;
    // The active consumer still holds the event, until it joins again.
    const endings = this.#endConsumers(topic, new DecoraftError('Unavailable', reason));
    this.#core.effects.addNotices([{ kind: 'events-lost', reason }, ...endings]);
    return true;
  }

  /** Drops unread events. The consumers join again by themselves. */
  removeEvents(topic: NamedTopic, events: readonly PublishedEvent[]): void {
    if (events.length === 0) return;
    const error = new DecoraftError('Unavailable', `subscription ${topic.name}: some events were erased`);
    this.#core.effects.addNotices(this.#endConsumers(topic, error));
    topic.remove(new Set(events));
  }

  describeOldest(name: string): OldestEventRecord | undefined {
    const { codec, machines } = this.#core;
    const topic = this.all.find((other) => other.name === name);
    if (!topic?.first) return undefined;
    const [timeMs, , id, parameters, value] = this.#decode(topic.first);
    return {
      position: formatPosition(readPosition(topic.first)),
      name: machines.activations.of(topic.machine)?.operations.get(id)?.name ?? `#${id}`,
      timeMs,
      parameters: describeValue(() => parseCanonicalKey(bytesToKey(parameters))),
      value: describeValue(() => codec.decode(value)),
    };
  }

  /** Returns the topic for the arguments of {@link CONSUME_NAMED}. Throws like {@link create}. */
  select(parameters: readonly unknown[]): NamedTopic {
    const [selection, given] = splitNamedArguments<number>(parameters);
    const [name, machine] = selection;
    const topic = this.#findOpen(selection);
    if (!topic) throw createDeletedError(selection);
    const { version } = this.#getTable(selection).activated;
    if (given === version + this.#core.indexOffset.value) return topic;
    if (given === version) {
      const problem = 'a client of 1.0.0-rc.5 would show positions that go back in this cluster';
      throw new DecoraftError(
        'SchemaMismatch',
        `subscription ${name}: ${problem}; upgrade Decoraft in the consumer`,
      );
    }
    throw new DecoraftError('Unavailable', `subscription ${name}: ${machine} was just upgraded; retry`);
  }

  assertRoom(
    machine: RegisteredMachine,
    method: string,
    events: readonly NewEvent[] | undefined,
    isAccepted: boolean,
  ): void {
    const { share } = this;
    for (const topic of this.all) {
      if (topic.machine !== machine.id || topic.whenFull !== 'refuse' || topic.hasOverflowed) continue;
      const own = events?.filter(({ key }) => this.ofEvent(key).includes(topic));
      if (own?.length === 0 || (isAccepted && topic.getUsedFraction(share) < this.#rules.overdraft)) continue;
      const bytes = own?.reduce((sum, { key, value }) => sum + key.length + value.length, 0) ?? 1;
      if (topic.getUsedFraction(share, own?.length ?? 1, bytes) <= 1) continue;
      // A message or timer may add any number of events, as soon as the subscription is below its limit.
      const isTooLarge =
        !isAccepted && ((own?.length ?? 1) > share.pendingEvents || bytes > share.pendingEventBytes);
      const problem = isTooLarge ? `has no room for ${own?.length} more events of ${bytes} bytes` : 'is full';
      throw createFullError(topic, problem, `${machine.name}.${method}: `, isTooLarge);
    }
  }

  isFull(queue: string): boolean {
    const topic = this.#byKey.get(queue);
    return topic?.whenFull === 'refuse' && topic.getUsedFraction(this.share) >= this.#rules.overdraft;
  }

  /** Returns the condition that an event from another group must wait for, if any. */
  findObstacle({ key }: NewEvent): string | undefined {
    const full = this.ofEvent(key).find(
      (topic) => topic.whenFull === 'refuse' && topic.getUsedFraction(this.share) >= 1,
    );
    return full && `the consumer of the subscription ${full.name}, which is full`;
  }

  /** Ends the subscriptions that take an event which another group has lost. */
  lose(prefix: string): readonly DeliveryNotice[] {
    return this.ofEvent(prefix).flatMap((topic) => this.#overflow(topic));
  }

  /**
   * Adds an event to the subscriptions that take it.
   *
   * @param notifiedBy The version of the machine, if the event comes from another group.
   */
  publish(
    { key, value }: NewEvent,
    position: EventPosition,
    timeMs: number,
    notifiedBy?: number,
  ): readonly DeliveryNotice[] {
    const topics = this.ofEvent(key);
    if (topics.length === 0) return [];
    const { codec, indexOffset, machines } = this.#core;
    const { machine, operation } = parseEventPrefix(key);
    const parameters = keyToBytes(key.slice(getEventPrefix(key).length));
    const version = notifiedBy ?? machines.activations.of(machine)!.activated.version;
    const shown =
      indexOffset.value > 0
        ? ([position.index + indexOffset.value, position.ordinal] as const)
        : ([] as const);
    const stored = codec.encode([
      timeMs,
      version,
      operation,
      parameters,
      value,
      ...shown,
    ] satisfies StoredEvent);
    return topics.flatMap((topic): readonly DeliveryNotice[] => {
      topic.publish(position, stored);
      const isFull = topic.whenFull === 'end' && topic.getUsedFraction(this.share) > 1;
      return isFull ? this.#overflow(topic) : [{ kind: 'events', key: topic.key }];
    });
  }

  /**
   * Indexes the subscriptions by their activated events. An event that the group has removed may return in a
   * build that only some replicas run.
   */
  settingsChanged(): void {
    this.#byEvent = new Map();
    for (const topic of this.all.filter(({ hasOverflowed }) => !hasOverflowed)) {
      const table = this.#core.machines.activations.of(topic.machine);
      for (const id of topic.selection[2].filter((one) => table?.operations.has(one))) {
        const prefix = eventPrefix(topic.machine, id);
        this.#byEvent.set(prefix, [...this.ofEvent(prefix), topic]);
      }
    }
  }

  /** Returns the {@link subscriptionKey} that an event of a topic was notified with. */
  getEventKey(topic: NamedTopic, stored: PublishedEvent): string {
    const [, , operation, parameters] = this.#decode(stored);
    return eventPrefix(topic.machine, operation) + bytesToKey(parameters);
  }

  list(): readonly NamedSubscriptionRecord[] {
    const { activations } = this.#core.machines;
    return this.all.map((topic) => {
      const { acknowledged, first, hasOverflowed, name, selection, whenFull } = topic;
      const operations = activations.of(topic.machine)?.operations;
      return {
        name,
        machine: activations.of(topic.machine)?.name ?? selection[1],
        events: selection[2].map((id) => ({ id, name: operations?.get(id)?.name ?? `#${id}` })),
        whenFull,
        hasOverflowed,
        consumers: topic.subscriptions.size,
        ...(acknowledged && { acknowledged: formatPosition(acknowledged) }),
        pendingEvents: topic.count,
        pendingBytes: topic.bytes,
        ...(first && { oldestTimeMs: this.#decode(first)[0] }),
        usedFraction: topic.getUsedFraction(this.share),
      };
    });
  }

  #getShare(count: number): PendingLimits {
    const { pendingEventBytes, pendingEvents } = this.#core.limits.current;
    const { fullShares } = this.#rules;
    const divide = (limit: number) => Math.ceil((limit * fullShares) / Math.max(count, fullShares));
    return { pendingEvents: divide(pendingEvents), pendingEventBytes: divide(pendingEventBytes) };
  }

  /** A new subscription must not push another over its share: that one would lose events, or refuse. */
  #assertRoomForAnother(): void {
    const count = this.all.length + 1;
    if (count > MAX_NAMED_SUBSCRIPTIONS) {
      const message = `the group has reached its limit of ${MAX_NAMED_SUBSCRIPTIONS} named subscriptions`;
      throw new DecoraftError('Overloaded', `${message}; delete one`);
    }
    if (count <= this.#rules.fullShares) return;
    const share = this.#getShare(count);
    const full = this.all.find((topic) => topic.getUsedFraction(share) > 1);
    if (full) throw createFullError(full, `would exceed its share among ${count} named subscriptions`);
  }

  #decode({ value }: PublishedEvent): StoredEvent {
    return this.#core.codec.decode(value) as StoredEvent;
  }

  #overflow(topic: NamedTopic): readonly DeliveryNotice[] {
    topic.overflow();
    this.#core.features.settingsChanged();
    const error = createOverflowError(topic);
    return [{ kind: 'events-lost', reason: error.message }, ...this.#endConsumers(topic, error)];
  }

  #endConsumers({ subscriptions }: NamedTopic, error: DecoraftError): readonly DeliveryNotice[] {
    return this.#core.subscriptions.end([...subscriptions], error);
  }

  #find(selection: NamedSelection): NamedTopic | undefined {
    const [name] = selection;
    const topic = this.all.find((other) => other.name === name);
    if (!topic || topic.key === getTopicKey(selection)) return topic;
    const message = `subscription ${name} exists with another machine or other events`;
    throw new DecoraftError('InvalidArgument', `${message}; choose another name, or delete it by its name`);
  }

  #findOpen(selection: NamedSelection): NamedTopic | undefined {
    const topic = this.#find(selection);
    if (topic?.hasOverflowed) throw createOverflowError(topic);
    return topic;
  }

  #getTable([name, machine, events]: NamedSelection): ActivatedOperations {
    const table = this.#core.machines.activations.of(machineId(machine));
    const missing = events.find((id) => table?.operations.get(id)?.kind !== 'sub');
    if (table && missing === undefined) return table;
    throw new DecoraftError(
      'Unimplemented',
      `subscription ${name}: ${machine} has no @sub with id ${missing}`,
    );
  }

  #replaceAll(topics: readonly NamedTopic[]): void {
    this.#all = topics.toSorted((left, right) => compareText(left.name, right.name));
    this.#byKey = new Map(topics.map((topic) => [topic.key, topic]));
    this.settingsChanged();
  }
}

/** Never throws: an event may block its consumer because it is unreadable. */
function describeValue(decode: () => unknown): string {
  try {
    return toJson(decode()).slice(0, MAX_SHOWN_LENGTH);
  } catch (thrown) {
    return `<${getErrorMessage(thrown)}>`;
  }
}

function createDeletedError([name]: NamedSelection): DecoraftError {
  return new DecoraftError('NotFound', `subscription ${name} was deleted, with its events`);
}

function createFullError(
  { bytes, count, key, name }: NamedTopic,
  problem: string,
  place = '',
  isTooLarge = false,
): DecoraftError {
  return new ShortageError({
    need: { kind: 'events', queue: key },
    isTooLarge,
    message:
      `${place}subscription ${name} ${problem}, with ${count} events of ${bytes} bytes; ` +
      'start its consumer, raise the limits pendingEvents and pendingEventBytes, or delete it',
    data: { subscription: name },
  });
}

function createOverflowError({ acknowledged, name }: NamedTopic): DecoraftError {
  const lost = acknowledged ? `the events after ${formatPosition(acknowledged)}` : 'all its events';
  return new DecoraftError(
    'SubscriptionOverflow',
    `subscription ${name} has exceeded its share of pendingEvents or pendingEventBytes, and has lost ${lost}; ` +
      'delete it, create it again, and copy the current state to its receiver',
  );
}
