/** The idempotency keys in a dump. A caller that repeats its request after a move must receive the first outcome. */
import { bytesToKey, DecoraftError, isErrorCode, keyToBytes } from '../../../base/index.js';
import type { GroupTable } from '../../seams/seams.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { Kept, KeptKeys } from './idempotency-keys.js';

interface DumpedKey extends Pick<Kept, 'isOfUser' | 'key' | 'principal' | 'request'> {
  readonly used: Date;
  readonly status: string;
  readonly result: Uint8Array;
  readonly entity?: number | undefined;
}

/** @param change See `KeyedCommands.change`. */
export function createKeysTable(
  core: ReplicaCore,
  keys: KeptKeys,
  change: (edit: (keys: KeptKeys) => void) => void,
): GroupTable<DumpedKey> {
  return {
    name: '_keys',
    rowType:
      '{ principal: string; isOfUser: boolean; key: string; request: string; used: Date; status: string; result: Uint8Array; entity?: number }',
    hasUserData: true,
    list: () => keys.list(0, Infinity).kept.map(toRow),
    // A split copies the keys to its child, where the repeated request would arrive.
    findObstacle: () =>
      core.features.ownership.hasNeighbours ? 'the group is split; import before you split it' : undefined,
    adopt(rows) {
      // Keys expire in their order. Each part of a split group has listed its own.
      const all = rows.map(toKept).toSorted((one, other) => one.time - other.time);
      const statuses = all.map((kept) => (keys.has(kept) ? 'unchanged' : 'created'));
      change((own) => all.forEach((kept) => own.adopt(kept)));
      return statuses;
    },
  };
}

function toRow({ entity, isOfUser, key, principal, request, result, status, time }: Kept): DumpedKey {
  return {
    principal,
    isOfUser,
    key,
    request,
    used: new Date(time),
    status,
    result: keyToBytes(result),
    entity,
  };
}

function toKept({ entity, isOfUser, key, principal, request, result, status, used }: DumpedKey): Kept {
  if (status !== 'value' && status !== 'too-large' && status !== 'erased' && !isErrorCode(status))
    throw new DecoraftError(
      'InvalidArgument',
      `the key ${key} has the unknown status ${status}; remove its row`,
    );
  const time = used.getTime() || 0;
  const outcome = { status, result: bytesToKey(result), ...(entity !== undefined && { entity }) } as const;
  return { principal, isOfUser, key, request, time, ...outcome, next: -1 };
}
