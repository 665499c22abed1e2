import { type DecoraftError, EventEmitter } from '../../base/index.js';
import type { ClockJump, NodeState } from '../../host/index.js';
import type { CallsDiffered, GroupMember } from '../../protocol/index.js';
import type { DivergenceFound, MachineUpgraded, MigrationFailed } from '../../state-machine/index.js';

/** Events of a group on this node. An error thrown by a listener becomes an uncaught exception. */
export interface RaftEvents {
  /** The role of this node has changed. */
  roleChanged: (change: { readonly role: NodeState['role']; readonly previous: NodeState['role'] }) => void;
  /** The leader known to this node has changed; `undefined` if none is known. */
  leaderChanged: (change: { readonly leader: string | undefined }) => void;
  /** A new term has started. */
  termChanged: (change: { readonly term: number }) => void;
  /**
   * The wall clock of this node has jumped by more than a second. Log time ignores the jump, so no timer fires
   * early.
   */
  clockJumped: (jump: ClockJump) => void;
  /** Members have joined, left, or gained or lost their vote. `members` is the current list. */
  membersChanged: (change: { readonly members: readonly GroupMember[] }) => void;
  /**
   * The same log has given different states.
   *
   * - `calls-differed`: a call had another effect on this node than in its first run. Emitted only here.
   * - `diverged`: the periodic comparison of whole states has found a difference. Emitted on all nodes.
   *   `found.minority` names those that differ from the majority, if there is one.
   */
  diverged: (found: CallsDiffered | DivergenceFound) => void;
  /**
   * The group has switched to another release of a machine or another operation table, or it keeps the
   * current version because `migrate` failed. Emitted on all nodes at the same index; a node that receives
   * the change in a snapshot reports the snapshot's index. A listener that is added later receives the latest
   * change of each machine that this process has applied.
   */
  versionChanged: (change: MachineUpgraded | MigrationFailed) => void;
  /**
   * This node is no longer a member of the group and refuses all calls with `NotMember`. Emitted once, also
   * if the node was removed while it was down.
   */
  removed: (reason: DecoraftError) => void;
  /**
   * The node has stopped after a fatal error: a failed disk, a damaged log, or a machine
   * version that this build does not support. Without a listener, the error becomes an uncaught exception, so
   * that the process exits. `startNode` listens for it, and calls `onFatal`.
   */
  failed: (error: unknown) => void;
}

type Name = keyof RaftEvents;
type Listener<Event extends Name> = EventEmitter.EventListener<RaftEvents, Event>;
type VersionChange = Parameters<RaftEvents['versionChanged']>[0];

/**
 * Emits the events of a group. A new listener of `versionChanged` also receives the latest change of each
 * machine: the switch often happens while the last upgraded node starts, before its program can add a
 * listener.
 */
export class RaftEventEmitter extends EventEmitter<RaftEvents> {
  readonly #latest = new Map<string, VersionChange>();

  /** Calls the listeners of an event. */
  override emit<Event extends Name>(
    event: Event,
    ...args: EventEmitter.EventArgs<RaftEvents, Event>
  ): boolean {
    const change = event === 'versionChanged' ? (args[0] as VersionChange) : undefined;
    if (change?.from !== undefined) this.#latest.set(change.machine, change);
    return super.emit(event, ...args);
  }

  /** Adds a listener. */
  override on<Event extends Name>(event: Event, listener: Listener<Event>, context?: unknown): this {
    if (event === 'versionChanged') this.#replay(listener as Listener<'versionChanged'>, context, false);
    return super.on(event, listener, context);
  }

  /** The same as {@link on}. */
  override addListener<Event extends Name>(event: Event, listener: Listener<Event>, context?: unknown): this {
    return this.on(event, listener, context);
  }

  /** Adds a listener that is called at most once. */
  override once<Event extends Name>(event: Event, listener: Listener<Event>, context?: unknown): this {
    if (event === 'versionChanged') this.#replay(listener as Listener<'versionChanged'>, context, true);
    return super.once(event, listener, context);
  }

  #replay(listener: Listener<'versionChanged'>, context: unknown, isOnce: boolean): void {
    for (const change of this.#latest.values()) {
      queueMicrotask(() => {
        const isOutdated = this.#latest.get(change.machine) !== change;
        if (isOutdated || !this.listeners('versionChanged').includes(listener)) return;
        if (isOnce) this.off('versionChanged', listener, context, true);
        listener.call(context ?? this, change);
      });
    }
  }
}
