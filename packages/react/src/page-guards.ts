/** Warns the user of a page before she leaves it with unsaved changes. */
import { useEffect } from 'react';

/** The listeners of `beforeunload`, one for each component with unsaved changes. */
const warnings = new Set<(event: Event) => void>();

/**
 * While `hasUnsaved` is true, the browser requests a confirmation before it closes, reloads or leaves the page.
 * `useEditableList` calls this hook by itself.
 */
export function useLeaveWarning(hasUnsaved: boolean): void {
  // Runs after each render, so that the warning returns if the page stays open after `confirmLeaving`.
  useEffect(() => {
    if (!hasUnsaved) return undefined;
    const warn = (event: Event): void => event.preventDefault();
    warnings.add(warn);
    window.addEventListener('beforeunload', warn);
    return () => removeWarning(warn);
  });
}

/**
 * Shows `question` in a dialog if there are unsaved changes. Call it before a step that loses unsaved changes
 * without the browser's warning, such as a logout or a change of the route. After a yes, the browser does not warn
 * again.
 *
 * @returns Whether the step may continue.
 */
export function confirmLeaving(question: string): boolean {
  if (warnings.size > 0 && !window.confirm(question)) return false;
  for (const warn of warnings) removeWarning(warn);
  return true;
}

function removeWarning(warn: (event: Event) => void): void {
  warnings.delete(warn);
  window.removeEventListener('beforeunload', warn);
}
