/** A message must belong to the user's last action. So each action clears the errors of all earlier ones on the page. */
const listeners = new Set<() => void>();

/** Calls `listener` whenever an action starts. Returns a function that removes it. */
export function onAction(listener: () => void): () => void {
  listeners.add(listener);
  return () => void listeners.delete(listener);
}

export function noteAction(): void {
  for (const listener of listeners) listener();
}
