/** Takes the views out of a result, such as the new array in `return this.posts.slice(-20)`. */
import { getDataKind, MAX_VALUE_DEPTH, MAX_VALUE_ITEMS } from '../../../base/index.js';
import type { Properties } from '../object-graph.js';
import { findHandler } from '../proxies/handler.js';

/**
 * Returns a value that encodes like `result`, with objects of the state in place of their proxies. The user's code may
 * still hold the containers of the result, so this copies them.
 *
 * @param sources Receives each of those objects.
 */
export function replaceViews(result: unknown, sources: object[]): unknown {
  let itemCount = 0;

  function replace(value: unknown, depth: number): unknown {
    itemCount += 1;
    if (typeof value !== 'object' || value === null) return value;
    const handler = findHandler(value);
    // The proxy of a command may hide changes that wait for the commit.
    if (handler && !handler.call.log) {
      sources.push(handler.source);
      return handler.source;
    }
    // The encoder refuses such a value, for example one with a cycle.
    const isTooLarge = depth > MAX_VALUE_DEPTH || itemCount > MAX_VALUE_ITEMS;
    return isTooLarge ? value : replaceParts(value, depth + 1);
  }

  function replaceParts(container: object, depth: number): object {
    switch (getDataKind(container)) {
      case 'array': {
        const items = container as readonly unknown[];
        return items.length > MAX_VALUE_ITEMS ? items : [...items].map((item) => replace(item, depth));
      }
      case 'object': {
        const copy: Properties = { ...container };
        for (const key of Object.keys(copy)) copy[key] = replace(copy[key], depth);
        return copy;
      }
      case 'map': {
        const entries = [...(container as Map<unknown, unknown>)];
        return new Map(entries.map(([key, item]) => [replace(key, depth), replace(item, depth)]));
      }
      case 'set':
        return new Set(Array.from(container as Set<unknown>, (item) => replace(item, depth)));
      default:
        return container;
    }
  }

  return replace(result, 0);
}
