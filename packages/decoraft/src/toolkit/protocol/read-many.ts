import type { ByteReader } from '../base/index.js';

/**
 * Reads a count and then the items. Allocates no memory in advance, so an invalid count only runs out of
 * bytes.
 */
export function readMany<Item>(reader: ByteReader, readItem: () => Item): readonly Item[] {
  const items: Item[] = [];
  for (let left = reader.u32(); left > 0; left--) items.push(readItem());
  return items;
}
