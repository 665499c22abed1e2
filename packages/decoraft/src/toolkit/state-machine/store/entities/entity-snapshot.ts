/** The entities of a machine in a snapshot: all that their rows do not contain. */
import { DecoraftError, isObject } from '../../../base/index.js';
import type { StateDecoder } from '../../fields/decoder.js';
import { StateSource } from '../../fields/state-source.js';
import { decodeStored } from '../../fields/machine-state.js';

const FORMAT = 3;

export interface EntitiesHead {
  /** The number of entities by the version of their records. */
  readonly counts: ReadonlyMap<number, number>;
  readonly timerCount: number;
  /** The `storedBytes` of all users together. */
  readonly userBytes: number;
}

export const NO_ENTITIES: EntitiesHead = {
  counts: new Map(),
  timerCount: 0,
  userBytes: 0,
};

export function encodeEntitiesHead(head: EntitiesHead, name: string): StateSource {
  const counts = [...head.counts]
    .filter(([, count]) => count > 0)
    .toSorted(([left], [right]) => left - right);
  // The array tells this from the fields of a single machine.
  return new StateSource([{ entities: FORMAT, ...head, counts: new Map(counts) }], name);
}

/** @throws DecoraftError `Corrupted`; `SchemaMismatch` if the snapshot has a single machine instead. */
export function decodeEntitiesHead(decoder: StateDecoder, name: string): EntitiesHead {
  const decoded = decodeStored(decoder, `machine ${name}`);
  const [head] = Array.isArray(decoded) ? (decoded as unknown[]) : [];
  if (isObject(head) && 'entities' in head && head.entities === FORMAT)
    return head as unknown as EntitiesHead;
  const message = `the snapshot contains a single machine ${name}, but this build hosts entities under that name; give them another name`;
  throw new DecoraftError('SchemaMismatch', message);
}
