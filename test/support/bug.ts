/**
 * Makes the engine throw a `TypeError` that quotes `text`. A release counts each error that its own code creates as
 * deliberate, so `throw new TypeError()` would not be a bug.
 */
export function causeBug(text = 'bug'): never {
  const missing = undefined as unknown as Record<string, never>;
  return missing[text]!;
}
