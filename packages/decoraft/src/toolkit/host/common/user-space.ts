/**
 * # The default quotas for stored data
 *
 * A fixed default is too low for a large cluster, or too high for a small one. So a user may hold a 16th of the room
 * that is still free. The leader logs the resulting quotas with each entry of a user, so all replicas decide alike,
 * whatever their own disks and heaps.
 */
import type { LoggedQuotas, UserRoom } from '../../base/index.js';
import { type AccountQuotas, DEFAULT_QUOTAS } from '../../rpc/index.js';

/** With its shared account and all overdrafts, a user can hold eight times its quota. */
const FREE_FRACTION = 1 / 16;
/** The lowest default of timers takes at most a quarter of the heap that the lowest default of bytes takes. */
const TIMER_HEAP_FRACTION = 1 / 4;

/** The space of one group on its leader. */
export interface UserSpace extends Required<UserRoom> {
  /** The bytes that are still free, without the parts of the node's other groups. */
  readonly freeHeapBytes: number;
  readonly freeDiskBytes: number;
}

export const UNMEASURED_SPACE: UserSpace = {
  heapBytes: Infinity,
  diskBytes: Infinity,
  freeHeapBytes: 0,
  freeDiskBytes: 0,
};

/** Fills in the quotas that the application has not set. */
export function toLoggedQuotas(given: AccountQuotas, space: UserSpace): LoggedQuotas {
  const { diskBytes, freeDiskBytes, freeHeapBytes, heapBytes } = space;
  const diskScale = getScale(freeDiskBytes);
  // The timers of entities are on disk, and those of single machines are in the heap.
  const timerScale = Math.min(diskScale, getScale(freeHeapBytes / TIMER_HEAP_FRACTION));
  const quotas = {
    entities: given.entities ?? diskScale * DEFAULT_QUOTAS.entities,
    storedBytes: given.storedBytes ?? diskScale * DEFAULT_QUOTAS.storedBytes,
    timers: given.timers ?? timerScale * DEFAULT_QUOTAS.timers,
    messages: given.messages,
    heapBytes,
    diskBytes,
  };
  const machineBytes = given.storedBytes ?? getScale(freeHeapBytes) * DEFAULT_QUOTAS.storedBytes;
  return machineBytes === quotas.storedBytes ? quotas : Object.assign(quotas, { machineBytes });
}

/** Returns a multiple of the lowest defaults. It is whole, so that the quotas seldom change. */
function getScale(freeBytes: number): number {
  return Math.max(1, Math.floor((FREE_FRACTION * freeBytes) / DEFAULT_QUOTAS.storedBytes));
}
