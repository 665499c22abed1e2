import { getSlot, SLOT_COUNT } from 'decoraft/internal/protocol';
import { entities } from 'decoraft/server';
import { count } from '../../../features/split/support.js';
import { Firm, Memo, Till } from './generated/operations.js';

export const createMachines = () => ({ firms: entities(Firm), tills: entities(Till), memos: entities(Memo) });

const isUpper = (text: string): boolean => getSlot(text) >= SLOT_COUNT / 2;

/** Returns two keys of a firm. Without partitions, a split would separate the first one from the firm and the second. */
export function findTills(firm: string): readonly [string, string] {
  const keys = count(50).map((id) => `${firm}/${id}`);
  return [
    keys.find((key) => isUpper(key) !== isUpper(firm))!,
    keys.find((key) => isUpper(key) === isUpper(firm))!,
  ];
}
