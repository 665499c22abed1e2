/** Decides whether a waiting message or timer can run, without running any code of the user. See `../shortage.ts`. */
import { unreachable } from '../../../base/index.js';
import type { UserQuotas } from '../quotas/user-quotas.js';
import type { ReplicaContext } from '../replica-context.js';
import type { Features } from '../seams.js';
import type { Need } from '../shortage.js';
import type { TableStores } from '../tables/table-stores.js';
import type { Timers } from '../timers.js';
import type { Capacity } from './capacity.js';
import type { Message } from './delivery.js';

/** The parts of a replica that have limited room. */
export interface Resources extends ReplicaContext {
  readonly features: Pick<Features, 'ownership' | 'pausedMachines' | 'sinks'>;
  readonly messages: { readonly capacity: Capacity };
  readonly quotas: UserQuotas;
  readonly tables: TableStores;
  readonly timers: Timers;
}

/**
 * Repeats the check that has stopped a message or timer. Each case must agree with that check: a stricter case would
 * leave the letter waiting, and a weaker one would run it again and again.
 */
export function isMet(core: Resources, need: Need, message: Message): boolean {
  const { capacity } = core.messages;
  const { key, machine } = message;
  switch (need.kind) {
    case 'messages':
      return !capacity.checkAccepted(message, need, need);
    case 'timers': {
      const ofEntity =
        key === undefined ? undefined : core.machines.getInstances(machine).keys?.getTimers(key);
      return !(ofEntity ?? core.timers).findShortage(need.uncommitted, 'message', need.reservedFor);
    }
    case 'quota':
      return core.quotas.hasRoom(need, message);
    case 'events':
      return !core.features.sinks.some((sink) => sink.isFull(need.queue));
    case 'dead-letter':
      return capacity.deadLetterFraction < need.maxFraction;
    case 'index':
      return !core.tables.isRewriting(machine, key);
    case 'release':
      // Only an attempt shows what other code does, so an upgrade calls `Messages.wakeAll`.
      return false;
    default:
      return unreachable(need);
  }
}
