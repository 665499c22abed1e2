/**
 * # Splitting a group
 *
 * The child is an ordinary new group, on any nodes. Its state passes through both logs, as items in
 * a queue that is part of the parent's state. So a crash, a snapshot or a change of members needs no special case.
 *
 * 1. **Copy.** The parent serves on, and sends the entities of the upper slots in steps. An entity that changes
 *    afterwards is sent again. `table-mover.ts` does the same with each row of their tables.
 * 2. **Hand-over.** In one entry, the parent sends the last changes, the pending messages and the subscriptions
 *    with their unread events. From that entry on, it replies `Moved`. The child serves nothing until it has
 *    applied the last of these items, so no key ever has two owners.
 * 3. **Purge.** The parent deletes the entities in steps, then takes a snapshot.
 *
 * The child's log starts far above the parent's index, so event positions and fencing tokens never go back.
 *
 * The queues stay. `messages.ts` passes messages through them, and `root.ts` leases and settings down, and
 * the events of named subscriptions up. `exchange.ts` applies the entries. The leader's part, which only carries
 * bytes, is `features/placement/node/courier.ts`.
 */
import { DecoraftError, hash128 } from '../../toolkit/base/index.js';
import {
  canonicalEncode,
  type ChildGroup,
  hasSlot,
  type MachineId,
  SEMANTICS_MACHINE,
} from '../../toolkit/protocol/index.js';
import type { Replica } from '../../toolkit/state-machine/index.js';
import { parseEventParameters, parseEventPrefix } from '../../toolkit/state-machine/events/event-keys.js';
import {
  decodeSubscriptions,
  encodeSubscriptions,
} from '../../toolkit/state-machine/snapshot/replica-snapshot.js';
import type { EntityStore } from '../../toolkit/state-machine/store/entities/entity-store.js';
import type { CopyItem } from './items.js';
import type { MessageRouter } from './messages.js';
import type { RootState } from './root.js';
import type { SplitGroup } from './split-group.js';
import { type Copy, type Cursor, parseChange } from './split-state.js';
import { TableMover } from './table-mover.js';
import type { Semantics } from '../../toolkit/state-machine/semantics/versions.js';

const createCursor = (): Cursor => ({ machine: 0 as MachineId, after: '' });

/** Both sides of a split. */
export class Splitter {
  readonly tables: TableMover;
  readonly #replica: Replica;
  readonly #split: SplitGroup;
  readonly #messages: MessageRouter;
  readonly #root: RootState;

  constructor(replica: Replica, split: SplitGroup, messages: MessageRouter, root: RootState) {
    this.#replica = replica;
    this.#split = split;
    this.#messages = messages;
    this.#root = root;
    this.tables = new TableMover(replica, split);
  }

  get #rules(): Semantics['splits'] {
    return this.#replica.semantics.splits;
  }

  /** See `Receipt.tables`. */
  hashClasses(): string {
    const { entities, machines } = this.#replica;
    const own = machines.activations.all.filter(
      ({ machine }) => entities.stores.has(machine) || machine === SEMANTICS_MACHINE,
    );
    return hash128(canonicalEncode(own));
  }

  /** Has no effect if the group already has that child. @throws DecoraftError `InvalidArgument` */
  start(group: string, from: number): void {
    const { state } = this.#split;
    if (state.copy?.child.group === group || state.children.some((child) => child.group === group)) return;
    if (state.isImporting || state.copy || !hasSlot(state, from)) {
      const message = `cannot split at slot ${from}: the group holds ${state.from} to ${state.to}, or is in another split`;
      throw new DecoraftError('InvalidArgument', message);
    }
    const child = { group, from, to: state.to };
    state.copy = {
      child,
      hasBegun: false,
      cursor: undefined,
      changed: new Set(),
      rowCursor: undefined,
      changedRows: new Set(),
      nextKept: 0,
    };
    this.#split.getLink(group);
  }

  /**
   * Continues the copy after the child has confirmed a delivery.
   *
   * @param mayHandOver Whether the child runs the same versions of the classes.
   * @throws DecoraftError If an entity cannot be encoded. The next step tries again.
   */
  step(copy: Copy, mayHandOver: boolean, timeMs: number): void {
    const { keys } = this.#replica;
    if (!copy.hasBegun) return this.#begin(copy);
    const link = this.#split.getLink(copy.child.group);
    // The sessions must arrive before their subscriptions.
    const { keysPerStep, stepBytes } = this.#rules;
    if (link.isOutdated || link.outgoingBytes >= stepBytes || link.outgoing.length >= keysPerStep) return;
    this.#sendChanges(copy, this.#rules.changesPerStep, () => link.outgoingBytes < stepBytes);
    if (copy.cursor) {
      const hasMore = this.#visit(copy.cursor, (store, key) => {
        if (hasSlot(copy.child, this.#split.getSlot(store.machine.id, key)))
          this.#sendEntity(copy.child, store, key);
        return link.outgoingBytes < 2 * stepBytes;
      });
      if (!hasMore) copy.cursor = undefined;
      return;
    }
    // Changes first, with more room: the copy starts again unless it keeps up with them.
    this.tables.sendChanges(copy, () => link.outgoingBytes < this.#rules.rowChangeBytes);
    const fullBytes = link.outgoingBytes + 2 * this.#rules.stepBytes;
    this.tables.sendNext(copy, () => link.outgoingBytes < fullBytes);
    if (copy.rowCursor) return;
    const { isComplete, kept, next } = keys.state.list(copy.nextKept, this.#rules.keysPerStep);
    for (const one of kept) this.#split.send(copy.child.group, { kind: 'idempotency-key', kept: one });
    copy.nextKept = next;
    // The child builds no index before it serves, so all its entities must have the entries of one release.
    const isStaging = this.#replica.machines.staged.all.length > 0;
    if (isComplete && mayHandOver && !isStaging) this.#handOver(copy, timeMs);
  }

  /** Deletes some entities that a child has received, if that is due. */
  purgeSome(timeMs: number, index: number): void {
    const { effects } = this.#replica;
    const { state } = this.#split;
    if (!state.purge || state.purge.dueMs > timeMs) return;
    const hasMore =
      this.tables.removeSome(state.to) ||
      this.#visit(state.purge.cursor, (store, key) => {
        store.discardIfMoved(key);
        return true;
      });
    state.purge.dueMs = timeMs + this.#rules.purgeIntervalMs;
    if (hasMore) return;
    state.purge = undefined;
    effects.addEffects([{ kind: 'entities-purged', index }]);
  }

  /** The child's side. @returns The condition that the item waits for, if it was not taken. */
  receive(item: CopyItem): string | undefined {
    const { keys, machines, messages, sessions, subscriptions } = this.#replica;
    const { state } = this.#split;
    if (!state.isImporting) return 'a group that holds no entities, but this one has finished its split';
    if (item.kind === 'begin') {
      if (this.tables.removeSome(0) || this.#removeSome())
        return 'the removal of the entities of an earlier attempt';
      Object.assign(state, { from: item.from, to: item.to, lastSession: 0 });
      sessions.restore([]);
      messages.reset();
      this.#replica.cursorKey.adopt(item.cursorKey);
    } else if (item.kind === 'entity') {
      const store = machines.activations.of(item.machine) && this.#replica.entities.stores.get(item.machine);
      if (!store) return `a build with the entities of ID ${item.machine}`;
      if (item.record && store.isNewer(item.record)) return `a newer release of ${store.machine.name}`;
      store.replace(item.key, item.record ? new Uint8Array(item.record) : undefined);
    } else if (item.kind === 'rows') {
      if (!machines.activations.of(item.machine)) return `a build with the entities of ID ${item.machine}`;
      this.tables.receive(item);
    } else if (item.kind === 'idempotency-key') {
      keys.change((own) => own.adopt(item.kept));
    } else {
      state.isImporting = false;
      messages.state.lastRange = item.lastRange;
      this.#replica.advanceTime(item.timeMs);
      this.#replica.features.erased.inherit(item.erasures ?? []);
      subscriptions.restore(decodeSubscriptions(item.subscriptions));
      // A restore from a backup ends all sessions, but keeps the queues.
      for (const { id, session } of [...subscriptions.all(), ...subscriptions.allEnded()])
        if (!sessions.get(session)) subscriptions.remove(id, session);
      const hasRows = item.sweptFor !== this.hashClasses();
      for (const id of this.#replica.entities.stores.keys()) this.#replica.sweeps.maybeBegin(id, { hasRows });
    }
    return undefined;
  }

  /** Returns whether entities may be left. */
  #removeSome(): boolean {
    return this.#visit(createCursor(), (store, key) => {
      store.replace(key, undefined);
      return true;
    });
  }

  #begin(copy: Copy): void {
    const { from, group, to } = copy.child;
    this.#root.announceSettings();
    Object.assign(this.#split.getLink(group), { outgoing: [], outgoingBytes: 0 });
    Object.assign(copy, { hasBegun: true, cursor: createCursor(), rowCursor: createCursor(), nextKept: 0 });
    copy.changed.clear();
    copy.changedRows.clear();
    this.#split.send(group, { kind: 'begin', from, to, cursorKey: this.#replica.cursorKey.bytes });
    this.#root.update(group);
  }

  #handOver(copy: Copy, timeMs: number): void {
    const { effects, live, subscriptions } = this.#replica;
    const { child } = copy;
    const link = this.#split.getLink(child.group);
    // The only part that may throw.
    this.#sendChanges(copy, Infinity, () => link.outgoingBytes < this.#rules.handOverBytes);
    this.tables.sendChanges(copy, () => link.outgoingBytes < this.#rules.handOverBytes);
    if (copy.changed.size + copy.changedRows.size > 0) return;
    this.#messages.sendPending(child);
    const { notices, ...moved } = subscriptions.extract((key) => {
      const { machine } = parseEventPrefix(key);
      if (!this.#replica.entities.stores.has(machine)) return false;
      return hasSlot(child, this.#split.getSlot(machine, parseEventParameters(key)[0] as string));
    });
    const erasures = [...this.#replica.features.erased.encode()];
    const isSwept = !this.tables.isSweeping;
    this.#split.send(child.group, {
      kind: 'hand-over',
      timeMs,
      lastRange: this.#replica.messages.state.lastRange,
      subscriptions: encodeSubscriptions(moved),
      ...(erasures.length > 0 && { erasures }),
      ...(isSwept && { sweptFor: this.hashClasses() }),
    });
    this.#split.state.children.push(child);
    Object.assign(this.#split.state, {
      to: child.from,
      copy: undefined,
      purge: { cursor: createCursor(), dueMs: 0 },
    });
    effects.addNotices(notices);
    live.invalidateAll();
  }

  #sendChanges({ changed, child }: Copy, limit: number, hasRoom: () => boolean): void {
    let left = limit;
    for (const entity of changed) {
      if (left-- === 0 || !hasRoom()) return;
      const [machine, key] = parseChange(entity);
      this.#sendEntity(child, this.#replica.entities.stores.get(machine)!, key);
      changed.delete(entity);
    }
  }

  #sendEntity({ group }: ChildGroup, store: EntityStore, key: string): void {
    const record = store.readRecord(key) ?? null;
    this.#split.send(group, { kind: 'entity', machine: store.machine.id, key, record });
  }

  /**
   * Advances a cursor over the stored entities, until `visit` returns false or a step is full.
   *
   * @returns False at the end.
   */
  #visit(cursor: Cursor, visit: (store: EntityStore, key: string) => boolean): boolean {
    const { entities, machines } = this.#replica;
    for (const [machine, store] of entities.stores) {
      // Only some replicas may have a machine that is not activated.
      if (machine < cursor.machine || !machines.activations.of(machine)) continue;
      if (machine > cursor.machine) Object.assign(cursor, { machine, after: '' });
      const keys = store.listStored(cursor.after, this.#rules.keysPerStep);
      for (const key of keys) {
        const hasRoom = visit(store, key);
        cursor.after = key;
        if (!hasRoom) return true;
      }
      if (keys.length === this.#rules.keysPerStep) return true;
    }
    return false;
  }
}
