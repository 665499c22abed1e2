/** The items that neighbours exchange. They are encoded as MessagePack, and part of the log's format. */
import type {
  GroupLimits,
  MachineDefinition,
  MachineId,
  SessionId,
  SlotRange,
} from '../../toolkit/protocol/index.js';
import type { Removal } from '../../toolkit/state-machine/registry/machine-registry.js';
import type { Kept } from '../../toolkit/state-machine/features/keys/idempotency-keys.js';
import type { PauseOrder } from '../pauses/index.js';

export type Item = CopyItem | RootItem | MessageItem | BacklogItem | ReadyItem | EventItem;

/** From a parent to its new child, in this order. */
export type CopyItem =
  /** The child discards everything that it has received before. From now on, it seals cursors as its parent does. */
  | ({ readonly kind: 'begin'; readonly cursorKey: Uint8Array } & SlotRange)
  /** The record of an entity, or `null` if it was destroyed. A later one replaces it. */
  | {
      readonly kind: 'entity';
      readonly machine: MachineId;
      readonly key: string;
      readonly record: Uint8Array | null;
    }
  /** Rows of the entities' tables, with `null` for deleted ones. */
  | {
      readonly kind: 'rows';
      readonly machine: MachineId;
      readonly rows: readonly (readonly [key: Uint8Array, value: Uint8Array | null])[];
    }
  | { readonly kind: 'idempotency-key'; readonly kept: Kept }
  /** The parent has stopped serving the slots, at this log time. See `encodeSubscriptions`. */
  | {
      readonly kind: 'hand-over';
      readonly timeMs: number;
      /** See `MessageState.lastRange`. The records of the entities refer to those numbers. */
      readonly lastRange: number;
      readonly subscriptions: Uint8Array;
      readonly erasures?: readonly Uint8Array[];
      /** The parent's `Receipt.tables`, if it has migrated and indexed all rows for those classes. */
      readonly sweptFor?: string;
    };

/** From the root to all its descendants. */
export type RootItem =
  | { readonly kind: 'settings'; readonly index: number; readonly settings: Uint8Array }
  | { readonly kind: 'pauses'; readonly order: PauseOrder }
  | { readonly kind: 'session-opened'; readonly session: SharedSession }
  | { readonly kind: 'session-ended'; readonly id: SessionId }
  /** All sessions, by ID; the others have ended. */
  | { readonly kind: 'sessions'; readonly sessions: readonly SharedSession[] };

/** The principal is encoded as in the log, so that it reads the same after a restore. */
export type SharedSession = readonly [id: SessionId, timeoutMs: number, principal: Uint8Array | undefined];

/** The state of the root that its descendants follow. */
export interface Settings {
  readonly limits: GroupLimits;
  readonly areUpgradesHeld: boolean;
  /** The machines that are not entities. They stay in the root, and receive messages there. */
  readonly singles: readonly MachineDefinition[];
  /** The other machines. A descendant copies such a definition if that or its own has the mark of a rollback. */
  readonly entities: readonly MachineDefinition[];
  /** Their definitions in the staged releases: see `joint-switch.ts`. */
  readonly staged: readonly MachineDefinition[];
  /** Missing before the first freeze. */
  readonly round?: Round;
  readonly removals: readonly Removal[];
  /** See `hashBehaviour`. No descendant activates other code, which may need newer {@link singles}. */
  readonly behaviours: readonly (readonly [machine: MachineId, hash: number])[];
  /** The prefixes of the events that named subscriptions take, and whether one of them refuses when full. */
  readonly events: readonly (readonly [prefix: string, refuses: boolean])[];
}

/** A step of the root towards a switch of all parts: see `joint-switch.ts`. */
export interface Round {
  /** Never repeats. */
  readonly number: number;
  readonly freeze?: Freeze;
}

/** The order to all descendants to change no data. */
export interface Freeze {
  /** The application that is about to switch. */
  readonly application: string;
  /** In the log time of the root. Descendants stay frozen until the next round arrives. */
  readonly endMs: number;
}

/** The declarations of a class that decide which group holds each of its keys. */
export interface Routing {
  readonly isPartitioned?: boolean;
  readonly staysInRoot?: boolean;
}

/**
 * See `StateMachine.send`. Passes from neighbour to neighbour until it reaches the group of its receiver. It has the
 * routing of the receiver's class, which a part on the way may not have activated yet.
 */
export interface MessageItem extends Routing {
  readonly kind: 'message';
  /** See `writeMessage`. */
  readonly bytes: Uint8Array;
  /** The release of the machine in which the call is valid; -1 if it is not. */
  readonly release: number;
}

/** To any neighbour: see `backlogs.ts`. A later one for the same user replaces it. */
export interface BacklogItem {
  readonly kind: 'backlog';
  /** The subject of the report: the ID of a user, for a debt or for ranges with a suffix. */
  readonly user: string;
  /** The highest value for that subject in the sender and the groups beyond it: see `UserBacklogs`. */
  readonly exhausted: number;
}

/** From a child to its parent: the staged classes of the root to which it can switch, each with the round. A later one replaces it. */
export interface ReadyItem {
  readonly kind: 'ready';
  readonly classes: readonly string[];
}

/** From a descendant to the named subscriptions of the root. */
export type EventItem =
  | {
      readonly kind: 'event';
      /** See `subscriptionKey`. */
      readonly key: string;
      readonly value: Uint8Array;
      readonly timeMs: number;
      readonly version: number;
    }
  /** The descendant had no room for an event with this prefix. */
  | { readonly kind: 'event-lost'; readonly prefix: string };
