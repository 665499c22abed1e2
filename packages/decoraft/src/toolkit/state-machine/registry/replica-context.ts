import type { LoggedPrincipal } from '../../base/index.js';
import type { MachineId } from '../../protocol/index.js';
import type { ProxyCache } from '../fields/proxies/proxy-cache.js';
import type { GroupRows } from '../../rows/index.js';
import type { ValueCodec } from '../api/machine.js';
import type { LiveResults } from '../live/live-results.js';
import type { UserCalls } from '../supervision/user-calls.js';
import type { ApplyEffects } from '../entry/entry-result.js';
import type { MachineRegistry } from './machine-registry.js';
import type { Features } from '../seams/seams.js';
import type { AgreedLimits } from '../sessions/sessions.js';
import type { SemanticsSource } from '../semantics/versions.js';

/**
 * The members of `ReplicaState` that its messages, tables, indexes and quotas use. These parts cannot import the
 * class itself, because it imports them.
 */
export interface ReplicaContext extends SemanticsSource {
  readonly codec: ValueCodec;
  readonly limits: AgreedLimits;
  readonly machines: MachineRegistry;
  readonly proxies: ProxyCache;
  readonly rows: GroupRows;
  readonly calls: UserCalls;
  readonly live: LiveResults;
  readonly effects: ApplyEffects;
  /** See `IndexBuilds`. */
  readonly builds: {
    noteChange(machine: MachineId, key: string): void;
    noteWrite(machine: MachineId, key: string | undefined): void;
  };
  readonly features: Pick<Features, 'heldTimers' | 'ownership' | 'pausedMachines'>;
  /** The log time, in milliseconds since 1970. */
  readonly time: number;
  /** The index of the entry being applied; between entries, that of the last one. */
  readonly visibleIndex: number;
  /** The principal of the entry being applied. */
  readonly principal: LoggedPrincipal | undefined;
}
