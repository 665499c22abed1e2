import { areEqualBytes, ByteReader, ByteWriter, DecoraftError } from '../../../base/index.js';
import { type EventPosition, isSystemMachine, readMany, type SessionId } from '../../../protocol/index.js';
import { getEventPrefix, parseEventPrefix } from '../../replica/events/event-keys.js';
import type { Session } from '../../replica/sessions.js';
import type { EventRelay, NewEvent } from '../named/named-subscriptions.js';
import type { EventItem, RootItem, Settings, SharedSession } from './items.js';
import type { ShardParts } from './parts.js';

/** Like a named subscription, the queue of events loses them at this multiple of its limits. */
const MAX_USED_FRACTION = 2;

const toShared = ({ id, principal, timeoutMs }: Session): SharedSession => [id, timeoutMs, principal ?? null];

/**
 * Shares the state of the root with its descendants, so that clients see one group.
 *
 * - Only the root opens and ends sessions. Each group has a copy with sequence numbers and replies of its own.
 * - Only the root has named subscriptions. Descendants send it the events that these take.
 */
export class RootState implements EventRelay {
  readonly #parts: ShardParts;
  /** In a descendant: see {@link Settings.events}. */
  #events: ReadonlyMap<string, boolean> = new Map();

  constructor(parts: ShardParts) {
    this.#parts = parts;
  }

  get isActive(): boolean {
    return this.#events.size > 0;
  }

  /** Must be called after the state was restored. */
  restored(): void {
    const { machines, shard } = this.#parts;
    const settings = shard.isChild && shard.state.settings.length > 0 ? this.#readSettings() : undefined;
    this.#events = new Map(settings?.events);
    machines.setRemote(settings?.singles ?? []);
  }

  /** Must be called in the root after its limits, machines or named subscriptions may have changed. */
  announceSettings(): void {
    const { codec, commands, limits, machines, shard, subscriptions } = this.#parts;
    if (!shard.isSplit || shard.isChild) return;
    const { activations } = machines;
    const { entities } = this.#parts;
    const settings = codec.encode({
      limits: limits.current,
      areUpgradesHeld: activations.isHeld,
      singles: activations.all
        .filter(({ machine }) => !entities.has(machine) && !isSystemMachine(machine))
        .map(({ machine, name, table, version }) => ({ machine, name, version, table })),
      events: subscriptions.named.listEvents(),
    } satisfies Settings);
    if (!areEqualBytes(settings, shard.state.settings))
      this.#keepSettings({ kind: 'settings', index: commands.index, settings });
  }

  sessionOpened(session: Session): void {
    if (this.#parts.shard.isSplit)
      this.#parts.shard.sendDown({ kind: 'session-opened', session: toShared(session) });
  }

  /** Must be called when the entities of this group have released everything that they held for it. */
  sessionRemoved(id: SessionId): void {
    if (this.#parts.shard.isSplit) this.#parts.shard.sendDown({ kind: 'session-ended', id });
  }

  /** Sends all settings and sessions to a child, which then follows their changes. */
  update(child: string): void {
    const { codec, sessions, shard } = this.#parts;
    const { settings, settingsIndex: index } = shard.state;
    shard.getLink(child).isOutdated = false;
    shard.send(child, { kind: 'settings', index, settings });
    const writer = new ByteWriter().u32(sessions.size);
    for (const session of sessions.all()) writer.bytes(codec.encode(toShared(session)));
    shard.send(child, { kind: 'sessions', sessions: writer.finish() });
  }

  receiveFromParent(item: RootItem): void {
    const { codec, limits, machines, sessions } = this.#parts;
    if (item.kind === 'session-ended') return sessions.end(item.id);
    if (item.kind === 'session-opened') return this.#addSession(item.session);
    if (item.kind === 'sessions') {
      const reader = new ByteReader(item.sessions);
      const all = readMany(reader, () => codec.decode(reader.bytes()) as SharedSession);
      const ids = new Set(all.map(([id]) => id));
      for (const { id } of Array.from(sessions.alive())) if (!ids.has(id)) sessions.end(id);
      return all.forEach((session) => this.#addSession(session));
    }
    this.#keepSettings(item);
    this.restored();
    const settings = this.#readSettings();
    limits.restore(settings.limits);
    machines.activations.isHeld = settings.areUpgradesHeld;
  }

  /** @returns The condition that the item waits for, if it was not taken. */
  receiveFromChild(item: EventItem, nextPosition: () => EventPosition): string | undefined {
    const { effects, machines, shard, subscriptions } = this.#parts;
    const { named } = subscriptions;
    if (item.kind === 'event-lost') {
      if (shard.isChild) shard.send(shard.state.parent, item);
      else effects.addNotices(named.lose(item.prefix));
      return undefined;
    }
    if (shard.isChild) {
      if (this.#usedFraction >= 1) return `room in the queue of events to ${shard.state.parent}`;
      shard.send(shard.state.parent, item, 'events');
      return undefined;
    }
    // The upgrade of the root ends the consumers that would not understand the event.
    const [topic] = named.ofEvent(item.key);
    const own = topic && machines.activations.of(topic.machine)!.activated;
    if (own && own.version < item.version) return `version ${item.version} of ${own.name}`;
    const full = named.findFull(item);
    if (full) return `the consumer of the subscription ${full.name}, which is full`;
    effects.addNotices(named.publish(item, nextPosition(), item.timeMs, item.version));
    return undefined;
  }

  takes(prefix: string): boolean {
    return this.#events.has(prefix);
  }

  assertRoom(where: string, machine: number, events: readonly NewEvent[] | undefined): void {
    if (this.#usedFraction < 1) return;
    const prefixes = events?.map(({ key }) => getEventPrefix(key)) ?? [...this.#events.keys()];
    if (!prefixes.some((one) => this.#events.get(one) && parseEventPrefix(one).machine === machine)) return;
    const message = `${where}: the events for named subscriptions are not taken by the group ${this.#parts.shard.state.parent}; start their consumers, or check that group`;
    throw new DecoraftError('Overloaded', message);
  }

  publish({ key, value }: NewEvent, timeMs: number): void {
    const { codec, machines, shard } = this.#parts;
    const { parent } = shard.state;
    const prefix = getEventPrefix(key);
    if (!this.takes(prefix)) return;
    if (this.#usedFraction < MAX_USED_FRACTION) {
      const { version } = machines.activations.of(parseEventPrefix(key).machine)!.activated;
      return shard.send(parent, { kind: 'event', key, value, timeMs, version }, 'events');
    }
    // In another lane, because that of the events may be blocked.
    shard.send(parent, { kind: 'event-lost', prefix });
    const events = [...this.#events].filter(([other]) => other !== prefix);
    shard.state.settings = new Uint8Array(codec.encode({ ...this.#readSettings(), events }));
    this.#events = new Map(events);
  }

  /** The used part of the queue of events to the parent. */
  get #usedFraction(): number {
    const { limits, shard } = this.#parts;
    const { outgoing = [], outgoingBytes = 0 } = shard.findLink(shard.state.parent, 'events') ?? {};
    const { pendingEventBytes, pendingEvents } = limits.current;
    return Math.max(outgoing.length / pendingEvents, outgoingBytes / pendingEventBytes);
  }

  #addSession([id, timeoutMs, principal]: SharedSession): void {
    const { sessions, shard } = this.#parts;
    if (id <= shard.state.lastSession) return;
    shard.state.lastSession = id;
    this.sessionOpened(sessions.insert(id, timeoutMs, principal ?? undefined));
  }

  #keepSettings(item: RootItem & { readonly kind: 'settings' }): void {
    const { shard } = this.#parts;
    const settings = new Uint8Array(item.settings);
    Object.assign(shard.state, { settings, settingsIndex: item.index });
    shard.sendDown({ ...item, settings });
  }

  #readSettings(): Settings {
    return this.#parts.codec.decode(this.#parts.shard.state.settings) as Settings;
  }
}
