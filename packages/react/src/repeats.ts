/**
 * Makes a double-click count as one click, and a held Enter key as one press. Otherwise the second click on a row that
 * has just left its list would reach the next row. That click does not move the focus to another element either.
 * Selecting a word, `dblclick` and new lines in a text still work.
 *
 * @param area The whole page by default. Pass an element if other buttons must count fast clicks, such as "+1".
 * @returns A function that ends the effect.
 */
export function ignoreRepeats(area: EventTarget = window): () => void {
  const controller = new AbortController();
  const options = { capture: true, signal: controller.signal };
  let firstTarget: EventTarget | null = null;
  // A browser moves the focus at `mousedown`. By the second one, another element may lie under the pointer.
  const keepFocus = (event: Event): void => {
    if (!isRepeat(event)) firstTarget = event.target;
    else if (event.target !== firstTarget) event.preventDefault();
  };
  area.addEventListener('mousedown', keepFocus, options);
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
