/** A message must belong to the user's last action. So each action clears the errors of all earlier ones on the page. */
const listeners = new Set<() => void>();

/** Calls `listener` whenever an action starts. Returns a function that removes it. */
export function onAction(listener: () => void): () => void {
  listeners.add(listener);
  return () => void listeners.delete(listener);
}

/**
 * Clears the errors of all `useAction` hooks, and the refusals of all editable lists. Actions and edits do that by
 * themselves. Call it for a step that runs neither, such as a switch to another form.
 */
export function clearErrors(): void {
  for (const listener of listeners) listener();
}
