import type { MachineId } from '../../../protocol/index.js';
import type { ValueCodec } from '../../api/machine.js';
import type { MachineDispatcher } from '../../replica/calls/machine-dispatcher.js';
import type { CommandRunner } from '../../replica/calls/run-command.js';
import type { ApplyEffects } from '../../replica/entry-result.js';
import type { Subscriptions } from '../../replica/events/subscriptions.js';
import type { AgreedLimits, Sessions } from '../../replica/sessions.js';
import type { Timers } from '../../replica/timers.js';
import type { EntityStore } from '../entities/entity-store.js';
import type { KeyedCommands } from '../keys/keyed-commands.js';
import type { Shard } from './shard.js';

/** The parts of a replica that a split works on. */
export interface ShardParts {
  readonly codec: ValueCodec;
  readonly shard: Shard;
  readonly machines: MachineDispatcher;
  readonly commands: CommandRunner;
  readonly entities: ReadonlyMap<MachineId, EntityStore>;
  readonly keyed: KeyedCommands;
  readonly sessions: Sessions;
  readonly subscriptions: Subscriptions;
  readonly timers: Timers;
  readonly limits: AgreedLimits;
  readonly effects: ApplyEffects;
  /** Sets the log time, unless it is later already. */
  readonly advanceTime: (timeMs: number) => void;
}
