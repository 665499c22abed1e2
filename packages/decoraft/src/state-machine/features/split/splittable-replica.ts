import type { EventPosition } from '../../../protocol/index.js';
import type { DeliveryNotice } from '../../replica/common/entry-result.js';
import type { NewEvent } from '../../replica/events/event-sink.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { EntityStores } from '../../store/entities/entity-stores.js';
import type { KeyedCommands } from '../keys/keyed-commands.js';
import type { Pauses } from '../pauses/pauses.js';
import type { MachineRemovals } from '../removal/feature.js';

/** The subscriptions of the root that take the events of all its descendants. */
export interface RootSubscriptions {
  /** See `Settings.events`. */
  listEvents(): readonly (readonly [prefix: string, refuses: boolean])[];
  /** Returns the condition that an event of this version of its machine must wait for, if any. */
  findObstacle(event: NewEvent): string | undefined;
  publish(
    event: NewEvent,
    position: EventPosition,
    timeMs: number,
    version: number,
  ): readonly DeliveryNotice[];
  /** Called when a descendant had no room for an event. */
  lose(prefix: string): readonly DeliveryNotice[];
}

/** A replica with the features whose state a split moves or shares. */
export interface SplittableReplica extends ReplicaCore {
  readonly entities: EntityStores;
  readonly keys: KeyedCommands;
  readonly pauses: Pauses;
  readonly removals: MachineRemovals;
  /** A child must also refuse to repair the entities that were erased before its split. */
  readonly erasures: {
    readonly memory: { encode(): Iterable<Uint8Array> };
    inherit(chunks: Iterable<Uint8Array>): void;
  };
  readonly named?: RootSubscriptions;
}
