/** Maximum number of expired or cleared elements that one command removes. Each takes some microseconds. */
export const MAX_REMOVED_PER_COMMAND = 2_000;
/** Milliseconds between two such commands, so that other commands are not delayed. */
export const REMOVAL_INTERVAL_MS = 25;

/** Copies the first `limit` elements, so that the caller can remove them from the collection. */
export function getFirst(elements: Iterable<string>, limit: number): readonly string[] {
  const first: string[] = [];
  for (const element of elements) {
    if (first.length >= limit) break;
    first.push(element);
  }
  return first;
}
