/**
 * Node.js creates the signal of a controller when it is first read, which costs about as much as sending a
 * command. Many jobs never read their signals.
 */

/** Adds the property `signal` to an object. It reads `source.signal` on demand. */
export const addSignal = createAdder('signal');
/** Like {@link addSignal}, for `stopping`. */
export const addStopping = createAdder('stopping');

/**
 * All objects share one getter. A spread would omit the getter of a class, and the getter of a literal keeps
 * its closure in memory until a full garbage collection.
 */
function createAdder<Name extends string>(name: Name) {
  type Source = Readonly<Record<Name, AbortSignal>>;
  const slot = Symbol(name);
  const property = {
    enumerable: true,
    get(this: { readonly [slot]: Source }): AbortSignal {
      return this[slot][name];
    },
  };
  return <Target extends object>(target: Target, source: Source): Target & Source => {
    Object.defineProperty(target, slot, { value: source });
    return Object.defineProperty(target, name, property) as Target & Source;
  };
}
