import type { MachineId } from '../../protocol/index.js';
import type { Subscriptions } from '../events/subscriptions.js';
import type { MachineViews } from '../machines/machine-views.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { PinnedCode } from '../registry/pinned-code.js';
import type { Features } from '../seams/seams.js';
import type { Timers } from '../timers/timers.js';
import type { EntityStores, StoringGroup } from '../store/entities/entity-stores.js';
import type { Receivers } from './receivers.js';

export interface ChangeListeners {
  /** Called before a command runs on a machine, or on its instance with this key. Must not throw. */
  readonly beforeChange?: (machine: MachineId, key: string | undefined) => void;
  /** Called before another entity gets its first command of a run, which may roll back. Must change nothing. */
  readonly beforeNestedChange?: (entity: RegisteredMachine) => void;
}

/** The members of `ReplicaState` that calls use, and with them Decoraft's own base classes. */
export interface CommandGroup extends StoringGroup {
  readonly entities: EntityStores;
  readonly features: Features;
  readonly options: ChangeListeners;
  readonly pins: PinnedCode;
  readonly receivers: Receivers;
  readonly subscriptions: Subscriptions;
  readonly timers: Timers;
  readonly views: MachineViews;
  readonly readClock: () => number;
}
