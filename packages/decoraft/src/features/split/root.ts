import { areEqualBytes, ByteReader, ByteWriter } from '../../toolkit/base/index.js';
import {
  canonicalDecode,
  canonicalEncode,
  type EventPosition,
  isSystemMachine,
  type ItemPart,
  type MachineId,
  readPrincipal,
  type SessionId,
  writePrincipal,
} from '../../toolkit/protocol/index.js';
import type { Replica } from '../../toolkit/state-machine/index.js';
import type { DeliveryNotice } from '../../toolkit/state-machine/entry/entry-result.js';
import { getEventPrefix, parseEventPrefix } from '../../toolkit/state-machine/events/event-keys.js';
import type { EventSink, NewEvent } from '../../toolkit/state-machine/events/event-sink.js';
import {
  type ActivatedOperations,
  indexByNames,
  toActivatedOperations,
} from '../../toolkit/state-machine/machines/machine-versions.js';
import type { RegisteredMachine } from '../../toolkit/state-machine/machines/registration.js';
import type { Session } from '../../toolkit/state-machine/sessions/sessions.js';
import { ShortageError } from '../../toolkit/state-machine/entry/shortage.js';
import { NamedSubscriptions } from '../export/index.js';
import { Pauses } from '../pauses/index.js';
import type { EventItem, Item, RootItem, Round, Settings, SharedSession } from './items.js';
import type { SplitGroup } from './split-group.js';

/** The name of the queue of events to the parent: see `EventSink.isFull`. */
const TO_PARENT = 'parent';

function toShared({ id, principal, timeoutMs }: Session): SharedSession {
  return [id, timeoutMs, principal && writePrincipal(new ByteWriter(), principal).finish()];
}

/** Whether a queued part is a whole item that opens or ends one lease. */
export function isSessionItem({ bytes, isLast, offset }: ItemPart): boolean {
  if (offset > 0 || !isLast) return false;
  const { kind } = canonicalDecode(bytes) as Item;
  return kind === 'session-opened' || kind === 'session-ended';
}

/**
 * Shares the state of the root with its descendants, so that clients see one group.
 *
 * - Only the root opens and ends leases. Each group has a copy with sequence numbers and replies of its own.
 * - Only the root has named subscriptions. Descendants send it the events that these take.
 */
export class RootState implements EventSink {
  readonly #replica: Replica;
  readonly #split: SplitGroup;
  /** In a descendant: see {@link Settings.events}. */
  #events: ReadonlyMap<string, boolean> = new Map();
  /** In a descendant: see {@link Settings.singles}. */
  singles: ReadonlyMap<MachineId, ActivatedOperations> = new Map();
  /** In a descendant: see {@link Settings.entities}. */
  entities: readonly ActivatedOperations[] = [];
  /** In a descendant: see {@link Settings.staged}. */
  staged: readonly ActivatedOperations[] = [];
  /** In a descendant: see {@link Settings.behaviours}. */
  behaviours: ReadonlyMap<MachineId, number> | undefined;
  /** Snapshots only have it in the settings, so the root must announce each change. */
  round: Round = { number: 0 };

  constructor(replica: Replica, split: SplitGroup) {
    this.#replica = replica;
    this.#split = split;
    replica.get(Pauses).onOrder = (order) => split.sendDown({ kind: 'pauses', order });
  }

  get isActive(): boolean {
    return this.#events.size > 0;
  }

  hasStaged(machine: MachineId, behaviour: number): boolean {
    return this.staged.some((table) => table.activated.machine === machine && table.behaviour === behaviour);
  }

  /** Must be called after the state was restored. */
  restored(): void {
    const stored = this.#split.state.settings.length > 0 ? this.#readSettings() : undefined;
    const settings = this.#split.isChild ? stored : undefined;
    this.round = stored?.round ?? { number: 0 };
    this.#events = new Map(settings?.events);
    this.entities = settings?.entities.map(toActivatedOperations) ?? [];
    this.staged = settings?.staged.map(toActivatedOperations) ?? [];
    this.behaviours = settings && new Map(settings.behaviours);
    this.singles = indexByNames(settings?.singles.map(toActivatedOperations) ?? []);
  }

  /** Must be called in the root after its limits, machines or named subscriptions may have changed. */
  announceSettings(): void {
    const { commands, entities, limits, machines } = this.#replica;
    const named = this.#replica.find(NamedSubscriptions);
    if (!this.#split.hasNeighbours || this.#split.isChild) return;
    const { activations } = machines;
    const settings = canonicalEncode({
      limits: limits.current,
      areUpgradesHeld: activations.isHeld,
      singles: activations.all
        .filter(({ machine }) => !entities.stores.has(machine) && !isSystemMachine(machine))
        .map(({ machine, name, table, version }) => ({ machine, name, version, table })),
      entities: activations.all.filter(({ machine }) => entities.stores.has(machine)),
      staged: machines.staged.definitions.filter(({ machine }) => entities.stores.has(machine)),
      ...(this.round.number > 0 && { round: this.round }),
      removals: this.#replica.removals.all,
      behaviours: activations.all.map(({ machine }) => [machine, activations.of(machine)!.behaviour]),
      events: named?.listEvents() ?? [],
    } satisfies Settings);
    if (!areEqualBytes(settings, this.#split.state.settings))
      this.#keepSettings({ kind: 'settings', index: commands.index, settings });
  }

  /**
   * Must be called in a descendant after its own code, that of the root, or the order to pause has changed.
   */
  updatePauses(): void {
    const { entities, machines } = this.#replica;
    if (!this.#split.isChild) return;
    this.#replica.get(Pauses).update((id) => {
      const own = machines.activations.of(id);
      return own !== undefined && entities.stores.has(id) && own.behaviour !== this.behaviours?.get(id);
    });
  }

  sessionOpened(session: Session): void {
    if (this.#split.hasNeighbours)
      this.#split.sendDown({ kind: 'session-opened', session: toShared(session) });
  }

  /** Must be called when the entities of this group have released everything that they held for it. */
  sessionRemoved(id: SessionId): void {
    if (this.#split.hasNeighbours) this.#split.sendDown({ kind: 'session-ended', id });
  }

  /** Sends all settings and sessions to a child, which then follows their changes. */
  update(child: string): void {
    const { sessions } = this.#replica;
    const { settings, settingsIndex: index } = this.#split.state;
    this.#split.getLink(child).isOutdated = false;
    this.#split.send(child, { kind: 'settings', index, settings });
    this.#split.send(child, { kind: 'pauses', order: this.#replica.get(Pauses).order });
    this.#split.send(child, { kind: 'sessions', sessions: Array.from(sessions.leases(), toShared) });
  }

  receiveFromParent(item: RootItem): void {
    const { limits, machines, sessions } = this.#replica;
    if (item.kind === 'session-ended') return sessions.end(item.id);
    if (item.kind === 'session-opened') return this.#addSession(item.session);
    if (item.kind === 'pauses') {
      this.#replica.get(Pauses).adopt(item.order);
      return this.updatePauses();
    }
    if (item.kind === 'sessions') {
      const ids = new Set(item.sessions.map(([id]) => id));
      for (const { id } of Array.from(sessions.leases())) if (!ids.has(id)) sessions.end(id);
      return item.sessions.forEach((session) => this.#addSession(session));
    }
    // First, because a removal restarts a split, whose child must not receive these settings before that.
    this.#replica.removals.follow((canonicalDecode(item.settings) as Settings).removals);
    this.#keepSettings(item);
    this.restored();
    const settings = this.#readSettings();
    limits.restore(settings.limits);
    machines.activations.isHeld = settings.areUpgradesHeld;
    this.#replica.messages.wakeAll();
    this.updatePauses();
  }

  /** @returns The condition that the item waits for, if it was not taken. */
  receiveFromChild(item: EventItem): string | undefined {
    const { commands, effects } = this.#replica;
    const named = this.#replica.find(NamedSubscriptions);
    if (item.kind === 'event-lost') {
      if (this.#split.isChild) this.#split.send(this.#split.state.parent, item);
      else if (named) effects.addNotices(named.lose(item.prefix));
      return undefined;
    }
    if (this.#split.isChild) {
      if (this.#usedFraction >= 1) return `room in the queue of events to ${this.#split.state.parent}`;
      this.#split.send(this.#split.state.parent, item, 'events');
      return undefined;
    }
    const waitsFor = named?.findObstacle(item);
    if (named && waitsFor === undefined)
      effects.addNotices(named.publish(item, commands.nextEventPosition(), item.timeMs, item.version));
    return waitsFor;
  }

  takes(prefix: string): boolean {
    return this.#events.has(prefix);
  }

  assertRoom(
    { id, name }: RegisteredMachine,
    method: string,
    events: readonly NewEvent[] | undefined,
    isAccepted: boolean,
  ): void {
    if (this.#usedFraction < (isAccepted ? this.#replica.semantics.events.overdraft : 1)) return;
    const prefixes = events?.map(({ key }) => getEventPrefix(key)) ?? [...this.#events.keys()];
    if (!prefixes.some((one) => this.#events.get(one) && parseEventPrefix(one).machine === id)) return;
    const message = `${name}.${method}: the events for named subscriptions are not taken by the group ${this.#split.state.parent}; start their consumers, or check that group`;
    throw new ShortageError({ need: { kind: 'events', queue: TO_PARENT }, isTooLarge: false, message });
  }

  isFull(queue: string): boolean {
    return queue === TO_PARENT && this.#usedFraction >= this.#replica.semantics.events.overdraft;
  }

  publish(event: NewEvent, _position: EventPosition, timeMs: number): readonly DeliveryNotice[] {
    this.#sendUp(event, timeMs);
    return [];
  }

  #sendUp({ key, value }: NewEvent, timeMs: number): void {
    const { machines } = this.#replica;
    const { parent } = this.#split.state;
    const prefix = getEventPrefix(key);
    if (!this.takes(prefix)) return;
    // Only subscriptions that never refuse a command lose events.
    if (this.#events.get(prefix) || this.#usedFraction < this.#replica.semantics.events.overdraft) {
      const { version } = machines.activations.of(parseEventPrefix(key).machine)!.activated;
      return this.#split.send(parent, { kind: 'event', key, value, timeMs, version }, 'events');
    }
    // In another lane, because that of the events may be blocked.
    this.#split.send(parent, { kind: 'event-lost', prefix });
    const events = [...this.#events].filter(([other]) => other !== prefix);
    this.#split.state.settings = canonicalEncode({ ...this.#readSettings(), events });
    this.#events = new Map(events);
  }

  /** The used part of the queue of events to the parent. */
  get #usedFraction(): number {
    const { limits } = this.#replica;
    const { outgoing = [], outgoingBytes = 0 } =
      this.#split.findLink(this.#split.state.parent, 'events') ?? {};
    const { pendingEventBytes, pendingEvents } = limits.current;
    return Math.max(outgoing.length / pendingEvents, outgoingBytes / pendingEventBytes);
  }

  #addSession([id, timeoutMs, principal]: SharedSession): void {
    const { sessions } = this.#replica;
    if (id <= this.#split.state.lastSession) return;
    this.#split.state.lastSession = id;
    this.sessionOpened(sessions.insert(id, timeoutMs, principal && readPrincipal(new ByteReader(principal))));
  }

  #keepSettings(item: RootItem & { readonly kind: 'settings' }): void {
    const settings = new Uint8Array(item.settings);
    Object.assign(this.#split.state, { settings, settingsIndex: item.index });
    this.#split.sendDown({ ...item, settings });
  }

  #readSettings(): Settings {
    return canonicalDecode(this.#split.state.settings) as Settings;
  }
}
