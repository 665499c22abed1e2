/** Shared by all layers: no code can change an array without elements. */
export const NO_BYTES = new Uint8Array(0);

/** The largest 32-bit integer. JavaScript timers with a longer delay fire at once. */
export const MAX_INT32 = 0x7fff_ffff;

/** A name that JavaScript allows after a dot. */
export const IDENTIFIER = /^[\p{ID_Start}$_][\p{ID_Continue}$]*$/u;

/** Whether `value` is an object other than an array. */
export function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return (
    typeof value === 'object' && value !== null && typeof (value as { then?: unknown }).then === 'function'
  );
}
