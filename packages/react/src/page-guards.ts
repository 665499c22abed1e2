/** Protects the user of a page from two accidents: leaving with unsaved changes, and acting twice. */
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

/**
 * Makes a double-click count as one click, and a held Enter key as one press. Otherwise the second click on a row that
 * has just left its list would reach the next row. Selecting a word, `dblclick` and new lines in a text still work.
 *
 * @param area The whole page by default. Pass an element if other buttons must count fast clicks, such as "+1".
 * @returns A function that ends the effect.
 */
export function ignoreRepeats(area: EventTarget = window): () => void {
  const controller = new AbortController();
  const options = { capture: true, signal: controller.signal };
  for (const type of ['click', 'keydown']) area.addEventListener(type, cancelRepeat, options);
  return () => controller.abort();
}

function cancelRepeat(event: Event): void {
  if (!isRepeat(event)) return;
  event.preventDefault();
  event.stopPropagation();
}

function isRepeat(event: Event): boolean {
  if (event instanceof MouseEvent) return event.detail > 1;
  const { key, repeat, target } = event as KeyboardEvent;
  const isInText = target instanceof HTMLTextAreaElement || (target as HTMLElement).isContentEditable;
  return repeat && key === 'Enter' && !isInText;
}
