/**
 * `transfer` moves the memory of an `ArrayBuffer` into a new one. If that buffer is state, no rollback could return
 * its bytes. So in a realm, such methods move the memory of a copy, and the original stays usable.
 */

type Transfer = (this: ArrayBuffer, ...args: unknown[]) => ArrayBuffer;

/** Unlike `slice`, it keeps a buffer resizable. */
const clone = globalThis.structuredClone;

/** Returns those methods that the engine has. Node.js 20 has none. */
export function createTransferMethods(): Record<string, Transfer> {
  const methods: Record<string, Transfer> = {};
  for (const name of Object.getOwnPropertyNames(ArrayBuffer.prototype)) {
    if (!name.startsWith('transfer')) continue;
    const transfer = Reflect.get(ArrayBuffer.prototype, name) as Transfer;
    methods[name] = function (...args) {
      return transfer.apply(clone(this), args);
    };
  }
  return methods;
}
