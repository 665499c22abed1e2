/**
 * Equals `{ ...object, ...more }`. If such a literal adds a property, Node.js 20 creates a hidden class for
 * each result. For a million stored objects, these take much heap and lengthen every garbage collection.
 */
export function copyWith<Base extends object, More extends object>(object: Base, more: More): Base & More {
  return Object.assign({}, object, more);
}
