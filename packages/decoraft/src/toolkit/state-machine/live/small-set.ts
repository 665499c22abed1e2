/** A set that takes no memory until its second item. Most inputs have one reader, and most memos one dependent. */
export type SmallSet<Item extends object> = Item | Set<Item> | undefined;

/** The result replaces `set`. */
export function withItem<Item extends object>(set: SmallSet<Item>, item: Item): SmallSet<Item> {
  if (set === undefined || set === item) return item;
  return set instanceof Set ? set.add(item) : new Set([set, item]);
}

/** The result replaces `set`. It is `undefined` if no item is left. */
export function withoutItem<Item extends object>(set: SmallSet<Item>, item: Item): SmallSet<Item> {
  if (!(set instanceof Set)) return set === item ? undefined : set;
  set.delete(item);
  return set.size > 1 ? set : set.values().next().value;
}

/** Returns a copy, so the set may change during a loop. */
export function listItems<Item extends object>(set: SmallSet<Item>): readonly Item[] {
  if (set instanceof Set) return [...set];
  return set ? [set] : [];
}
