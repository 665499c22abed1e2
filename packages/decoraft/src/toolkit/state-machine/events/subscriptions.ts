import { DecoraftError } from '../../base/index.js';
import {
  type EventPosition,
  getWeight,
  type MachineId,
  type OperationId,
  type SessionId,
  type SubscribeProposal,
  type SubscriptionId,
} from '../../protocol/index.js';
import type { DeliveryNotice } from '../entry/entry-result.js';
import type { ActivatedOperations, ActivatedVersions } from '../machines/machine-versions.js';
import { findEventMismatch, findLostProperties } from '../machines/table-changes.js';
import type { AgreedLimits } from '../sessions/sessions.js';
import {
  eventPrefix,
  getEventPrefix,
  parseEventParameters,
  parseEventPrefix,
  subscriptionKey,
} from './event-keys.js';
import type { EventSink, SinkTopics } from './event-sink.js';
import { type Subscription, Topic, type TopicSnapshot } from './topic.js';

/**
 * Observes the events of this replica only. Not part of the state and without influence on it. Called while
 * entries are applied: must not throw or call back.
 */
export interface LocalEventListener {
  /** Whether the listener wants this event, with any parameters. Unwanted events are not even encoded. */
  isObserved(machine: MachineId, operation: OperationId): boolean;
  /**
   * Receives an event of a successful command.
   *
   * @param key See `subscriptionKey`.
   */
  take(key: string, position: EventPosition, value: Uint8Array): void;
  /** An event that only this listener wants could not be encoded. The command continues. */
  lost(machine: MachineId, operation: OperationId, thrown: unknown): void;
  /** A restored snapshot replaced the entries after `after` up to `through`: their events are not reported. */
  skipped(after: number, through: number): void;
}

/** Why a subscription has ended. Kept until its session ends, to report it to the client. */
export interface EndedSubscription {
  readonly id: SubscriptionId;
  readonly session: SessionId;
  readonly error: DecoraftError;
}

/** All subscriptions as data. Topics are ordered by their first subscriptions, and their subscriptions by ID. */
export interface SubscriptionsSnapshot {
  readonly topics: readonly TopicSnapshot[];
  readonly ended: readonly EndedSubscription[];
}

/** The number of subscriptions to an event, across all parameters. */
export interface EventCount {
  readonly machine: MachineId;
  readonly operation: OperationId;
  readonly count: number;
}

const NO_NOTICES: readonly DeliveryNotice[] = [];

/**
 * The subscriptions of a group and their unacknowledged events. Part of the replicated state: only `apply`
 * changes it, so any replica can deliver events once it leads.
 */
export class Subscriptions {
  /** All events that this process has added to topics. Only grows, and is not part of the state. */
  readonly published = { count: 0, bytes: 0 };
  readonly #sinks: readonly EventSink[];
  readonly #limits: AgreedLimits;
  readonly #activations: ActivatedVersions;
  readonly #byId = new Map<SubscriptionId, Subscription>();
  readonly #topics = new Map<string, Topic>();
  /** By {@link getInstanceId}. */
  readonly #topicsByInstance = new Map<string, Set<Topic>>();
  /** The number of subscriptions to an event, across all parameters. */
  readonly #countByEvent = new Map<string, number>();
  readonly #bySession = new Map<SessionId, Set<SubscriptionId>>();
  /** A subscription with large parameters counts as several (see `getWeight`). This has the surplus of each session. */
  readonly #extraWeights = new Map<SessionId, number>();
  readonly #ended = new Map<SubscriptionId, EndedSubscription>();
  #localListener: LocalEventListener | undefined;

  constructor(limits: AgreedLimits, activations: ActivatedVersions, sinks: readonly EventSink[]) {
    this.#limits = limits;
    this.#activations = activations;
    this.#sinks = sinks;
  }

  /** Adds the subscription of a proposal. Throws like {@link add} and `SinkTopics.select`. */
  subscribe(
    id: SubscriptionId,
    { machine, operation, origin }: SubscribeProposal,
    parameters: readonly unknown[],
  ): readonly DeliveryNotice[] {
    const sink = this.#sinks.find(({ topics }) => topics?.machine === machine);
    const key = sink?.topics?.select(parameters).key ?? subscriptionKey(machine, operation, parameters);
    // The topic of a sink may already hold events for the new subscription. Their delivery must then start.
    return this.add(id, origin.session, key).pendingCount > 0 ? [{ kind: 'events', key }] : NO_NOTICES;
  }

  /** @throws DecoraftError `Overloaded` if the group's limit of subscriptions is reached. */
  add(id: SubscriptionId, session: SessionId, key: string): Subscription {
    const { subscriptions: limit } = this.#limits.current;
    if (this.#byId.size >= limit) {
      throw new DecoraftError(
        'Overloaded',
        `the group has reached its limit of ${limit} subscriptions; end some, or raise the limit \`subscriptions\``,
      );
    }
    const topic = this.topic(key) ?? this.#addTopic(key);
    const subscription = topic.subscribe(id, session);
    this.#insert(subscription);
    return subscription;
  }

  /** Observes events on this replica only. Set it before the first entry is applied. */
  get localListener(): LocalEventListener | undefined {
    return this.#localListener;
  }

  set localListener(localListener: LocalEventListener) {
    this.#localListener = localListener;
  }

  /** All active subscriptions, by ID. */
  all(): Iterable<Subscription> {
    return this.#byId.values();
  }

  /** All ended subscriptions whose sessions have not ended. */
  allEnded(): Iterable<EndedSubscription> {
    return this.#ended.values();
  }

  /** Returns all subscriptions as data. Equal states give equal results, whether or not their topics were trimmed. */
  snapshot(): SubscriptionsSnapshot {
    return { topics: this.#listTopics().map(toSnapshot), ended: [...this.#ended.values()] };
  }

  /** Replaces all subscriptions. The topics of sinks must be restored already. */
  restore({ ended, topics }: SubscriptionsSnapshot): void {
    for (const map of [
      this.#byId,
      this.#topics,
      this.#topicsByInstance,
      this.#countByEvent,
      this.#bySession,
      this.#extraWeights,
      this.#ended,
    ])
      map.clear();
    const subscriptions = topics
      .flatMap((snapshot) => [...this.#restoreTopic(snapshot)])
      .concat(this.#listSinkSubscriptions(({ all }) => all));
    // Fill `#bySession` in order of IDs, with the ended ones: `removeSession` removes a few at a time in that order.
    const all = [...subscriptions, ...ended].toSorted((left, right) => left.id - right.id);
    for (const { id, session } of all) this.#own(session, id);
    for (const one of subscriptions.toSorted((left, right) => left.id - right.id)) this.#insert(one);
    for (const one of ended) this.#noteEnded(one);
  }

  /**
   * Removes and returns the selected topics with their subscriptions, when a split moves them to another
   * group. Also returns the ended subscriptions, whose clients may request the reason from that group.
   */
  extract(
    isSelected: (key: string) => boolean,
  ): SubscriptionsSnapshot & { readonly notices: readonly DeliveryNotice[] } {
    const topics = this.#listTopics()
      .filter(({ key }) => isSelected(key))
      .map(toSnapshot);
    const all = topics.flatMap(({ subscriptions }) => subscriptions);
    // Use a fixed message: the result becomes replicated state, and builds may word the original error differently.
    const ended = Array.from(this.#ended.values(), (one) => ({
      ...one,
      error: new DecoraftError(one.error.code, `subscription ${one.id} has ended; subscribe again`),
    }));
    return { topics, ended, notices: all.flatMap(({ id, session }) => this.remove(id, session)) };
  }

  /** In order of their first subscriptions, without those of sinks. */
  #listTopics(): readonly Topic[] {
    const topics = new Set<Topic>();
    for (const { topic } of this.#byId.values()) if (this.#topics.has(topic.key)) topics.add(topic);
    return [...topics];
  }

  get size(): number {
    return this.#byId.size;
  }

  get(id: SubscriptionId): Subscription | undefined {
    return this.#byId.get(id);
  }

  /** The topic of a key; `undefined` if it has no subscriptions, unless a sink holds it. */
  topic(key: string): Topic | undefined {
    let topic = this.#topics.get(key);
    for (const { topics } of this.#sinks) topic ??= topics?.topic(key);
    return topic;
  }

  /** The topics of a machine whose first parameter is `key`, in no particular order. */
  topicsOfInstance(machine: MachineId, key: string): Iterable<Topic> {
    return this.#topicsByInstance.get(`${machine}/${key}`) ?? [];
  }

  ended(id: SubscriptionId): EndedSubscription | undefined {
    return this.#ended.get(id);
  }

  /** The active subscriptions of a session, by ID. */
  *ofSession(session: SessionId): Iterable<Subscription> {
    for (const id of this.#bySession.get(session) ?? []) {
      const subscription = this.#byId.get(id);
      if (subscription) yield subscription;
    }
  }

  /** Counts a session's subscriptions, including kept ended ones. One with large parameters counts as several. */
  getWeight(session: SessionId): number {
    return (this.#bySession.get(session)?.size ?? 0) + (this.#extraWeights.get(session) ?? 0);
  }

  /** The number of active subscriptions by event, optionally of one session only. In no particular order. */
  counts(session?: SessionId): readonly EventCount[] {
    return Array.from(session === undefined ? this.#countByEvent : this.#getCounts(session), toEventCount);
  }

  #getCounts(session: SessionId): ReadonlyMap<string, number> {
    const counts = new Map<string, number>();
    for (const { key } of this.ofSession(session)) {
      const event = getEventPrefix(key);
      counts.set(event, (counts.get(event) ?? 0) + 1);
    }
    return counts;
  }

  /** Whether the event has any subscription or sink, with any parameters. */
  isObserved(machine: MachineId, operation: OperationId): boolean {
    if (this.#countByEvent.size === 0 && !this.#sinks.some(({ isActive }) => isActive)) return false;
    const prefix = eventPrefix(machine, operation);
    return this.#countByEvent.has(prefix) || this.#sinks.some((sink) => sink.takes(prefix));
  }

  /** Like {@link isObserved}, but also counts a local listener, which other replicas lack. */
  isWanted(machine: MachineId, operation: OperationId): boolean {
    return (
      this.isObserved(machine, operation) || this.#localListener?.isObserved(machine, operation) === true
    );
  }

  /**
   * Calls `make` for an event that {@link isWanted} accepts. If only the local listener wants it, errors of `make`
   * are reported to the listener and do not fail the command.
   */
  encodeFor<Made>(machine: MachineId, operation: OperationId, make: () => Made): Made | undefined {
    if (this.isObserved(machine, operation)) return make();
    try {
      return make();
    } catch (thrown) {
      this.#localListener!.lost(machine, operation, thrown);
      return undefined;
    }
  }

  /** Removes an active or ended subscription of `session`. Subscriptions of other sessions are ignored. */
  remove(id: SubscriptionId, session: SessionId): readonly DeliveryNotice[] {
    const known = this.#byId.get(id) ?? this.#ended.get(id);
    if (known?.session !== session) return NO_NOTICES;
    this.#remove(id);
    this.#ended.delete(id);
    const ids = this.#bySession.get(session);
    ids?.delete(id);
    if (ids?.size === 0) this.#bySession.delete(session);
    return [{ kind: 'subscription-over', session, subscription: id }];
  }

  /** Removes at most `limit` subscriptions of a session. Returns how many were removed. */
  removeSession(session: SessionId, limit: number): number {
    const ids = this.#bySession.get(session);
    if (!ids) return 0;
    let count = 0;
    for (const id of ids) {
      if (count === limit) return count;
      this.#remove(id);
      this.#ended.delete(id);
      ids.delete(id);
      count += 1;
    }
    this.#bySession.delete(session);
    return count;
  }

  /** Publishes an event to every subscription of `key`. The cost does not depend on their number. */
  publish(key: string, position: EventPosition, value: Uint8Array): readonly DeliveryNotice[] {
    this.#localListener?.take(key, position, value);
    const topic = this.#topics.get(key);
    if (!topic) return NO_NOTICES;
    topic.publish(position, value);
    this.published.count += 1;
    this.published.bytes += value.length;
    const notice: DeliveryNotice = { kind: 'events', key };
    const { pendingEventBytes, pendingEvents } = this.#limits.current;
    if (topic.count <= pendingEvents && topic.bytes <= pendingEventBytes) return [notice];
    topic.trim();
    return [notice, ...this.#overflow(topic)];
  }

  /**
   * Ends the subscriptions whose clients cannot read the events of a machine's new release.
   *
   * @param before The operations of the previous release.
   * @param rules The version of the new release's rules. From 3 on, subscriptions also end if no event can match them.
   */
  endMismatched(before: ActivatedOperations, rules: number): readonly DeliveryNotice[] {
    const { machine } = before.activated;
    const after = this.#activations.of(machine) ?? before;
    return [...before.operations.values()].flatMap((event) => {
      if (event.kind !== 'sub') return [];
      const prefix = eventPrefix(machine, event.id as OperationId);
      const error = findEventMismatch(event, before, after);
      if (error) return this.#endAll(prefix, error);
      const lost = rules >= 3 ? findLostProperties(event, before, after) : undefined;
      if (!lost) return [];
      const isAffected = ({ key }: Subscription): boolean =>
        key.startsWith(prefix) && lost.isUsedBy(parseEventParameters(key));
      return this.end([...this.#byId.values()].filter(isAffected), lost.error);
    });
  }

  /** Ends the subscriptions to all events of a machine. */
  endOfMachine(
    { activated, operations }: ActivatedOperations,
    error: DecoraftError,
  ): readonly DeliveryNotice[] {
    const events = [...operations.values()].filter(({ kind }) => kind === 'sub');
    return events.flatMap(({ id }) => this.#endAll(eventPrefix(activated.machine, id as OperationId), error));
  }

  /** Ends all subscriptions to an event, with any parameters. The topics of sinks stay. */
  #endAll(prefix: string, error: DecoraftError): readonly DeliveryNotice[] {
    const affected = [...this.#byId.values()].filter(({ key }) => key.startsWith(prefix));
    const consumers = this.#listSinkSubscriptions((topics) => topics.ofEvent(prefix));
    return this.end([...affected, ...consumers], error);
  }

  #listSinkSubscriptions(select: (topics: SinkTopics) => readonly Topic[]): readonly Subscription[] {
    const selected = this.#sinks.flatMap(({ topics }) => (topics ? select(topics) : []));
    return selected.flatMap(({ subscriptions }) => [...subscriptions]);
  }

  /** Ends active subscriptions. Their clients receive `error`. */
  end(subscriptions: readonly Subscription[], error: DecoraftError): readonly DeliveryNotice[] {
    return subscriptions.map(({ id, session }) => {
      this.#noteEnded({ id, session, error });
      this.#remove(id);
      return { kind: 'subscription-over', session, subscription: id };
    });
  }

  /** Acknowledges all events of a subscription up to `position`. */
  acknowledge(id: SubscriptionId, position: EventPosition): void {
    const subscription = this.#byId.get(id);
    subscription?.topic.acknowledge(subscription, position);
  }

  *#restoreTopic({ events, key, subscriptions }: TopicSnapshot): Iterable<Subscription> {
    const topic = this.#addTopic(key);
    for (const { id, session, seen } of subscriptions) {
      const subscription = topic.subscribe(id, session);
      subscription.seen = seen;
      yield subscription;
    }
    for (const { position, value } of events) topic.publish(position, value);
  }

  #addTopic(key: string): Topic {
    const topic = new Topic(key);
    const instance = getInstanceId(key);
    this.#topics.set(key, topic);
    this.#topicsByInstance.set(
      instance,
      (this.#topicsByInstance.get(instance) ?? new Set<Topic>()).add(topic),
    );
    return topic;
  }

  #removeTopic(topic: Topic): void {
    if (!this.#topics.delete(topic.key)) return;
    const instance = getInstanceId(topic.key);
    const topics = this.#topicsByInstance.get(instance)!;
    topics.delete(topic);
    if (topics.size === 0) this.#topicsByInstance.delete(instance);
  }

  #insert(subscription: Subscription): void {
    const { id, session } = subscription;
    this.#byId.set(id, subscription);
    this.#count(subscription, 1);
    this.#own(session, id);
  }

  #own(session: SessionId, id: SubscriptionId): void {
    const ids = this.#bySession.get(session);
    if (ids) ids.add(id);
    else this.#bySession.set(session, new Set([id]));
  }

  #count({ key, session }: Subscription, change: 1 | -1): void {
    addTo(this.#countByEvent, getEventPrefix(key), change);
    addTo(this.#extraWeights, session, change * (getWeight(key.length) - 1));
  }

  /** Removes an active subscription. The caller must update its session. */
  #remove(id: SubscriptionId): void {
    const subscription = this.#byId.get(id);
    if (!subscription) return;
    const { topic } = subscription;
    this.#byId.delete(id);
    this.#count(subscription, -1);
    topic.unsubscribe(subscription);
    if (topic.subscriptions.size === 0) this.#removeTopic(topic);
  }

  /** Ends the subscriptions that exceed the group's limits of unacknowledged events. */
  #overflow({ subscriptions }: Topic): readonly DeliveryNotice[] {
    const { pendingEventBytes, pendingEvents } = this.#limits.current;
    const overflowing = [...subscriptions].filter(
      ({ pendingBytes, pendingCount }) => pendingCount > pendingEvents || pendingBytes > pendingEventBytes,
    );
    const message = `exceeded the limit of ${pendingEvents} unread events or ${pendingEventBytes} bytes; subscribe again`;
    return overflowing.map(({ id, session }) => {
      this.#remove(id);
      const error = new DecoraftError('SubscriptionOverflow', `subscription ${id} ${message}`);
      this.#noteEnded({ id, session, error });
      return { kind: 'subscription-over', session, subscription: id };
    });
  }

  #noteEnded(subscription: EndedSubscription): void {
    this.#ended.set(subscription.id, subscription);
    this.#own(subscription.session, subscription.id);
  }
}

/** Returns the machine of a topic, and its first parameter if that may be a key. */
function getInstanceId(key: string): string {
  try {
    const [first] = parseEventParameters(key);
    return `${parseEventPrefix(key).machine}/${typeof first === 'string' ? first : ''}`;
  } catch {
    // No event has a malformed key, and a restore must not fail halfway.
    return '';
  }
}

function addTo<Key>(counts: Map<Key, number>, key: Key, change: number): void {
  const count = (counts.get(key) ?? 0) + change;
  if (count > 0) counts.set(key, count);
  else counts.delete(key);
}

function toEventCount([prefix, count]: readonly [string, number]): EventCount {
  return { ...parseEventPrefix(prefix), count };
}

function toSnapshot(topic: Topic): TopicSnapshot {
  topic.trim();
  const first = topic.end - topic.count;
  const subscriptions = Array.from(topic.subscriptions, ({ id, seen, session }) => ({
    id,
    session,
    seen: seen - first,
  }));
  return { key: topic.key, events: topic.from(first), subscriptions };
}
