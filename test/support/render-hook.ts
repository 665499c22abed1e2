/** Runs a hook in React's own client renderer. Its component has no output, so a few stubs replace the DOM. */
import { createElement, StrictMode } from 'react';
import { flushSync } from 'react-dom';
import { createRoot } from 'react-dom/client';
import { onTestFinished, vi } from 'vitest';

export interface RenderedHook<Props, Result> {
  /** The result of each render, the oldest first. */
  readonly results: Result[];
  readonly current: Result;
  render(props: Props): void;
  unmount(): void;
}

export function renderHook<Props, Result>(
  useHook: (props: Props) => Result,
  props: Props,
): RenderedHook<Props, Result> {
  const document = { nodeType: 9, addEventListener: () => undefined };
  const container = { ...document, nodeType: 1, tagName: 'div', ownerDocument: document };
  const window = Object.assign(new EventTarget(), { HTMLIFrameElement: Object });
  const stubWindow = (): void => void vi.stubGlobal('window', window);
  stubWindow();
  const root = createRoot(container);
  onTestFinished(async () => {
    // Another hook of the same test may have removed it.
    stubWindow();
    root.unmount();
    // React's scheduler may have a last task, which reads `window`.
    await new Promise((resolve) => setImmediate(resolve));
    vi.unstubAllGlobals();
  });
  const results: Result[] = [];
  function Component({ given }: { given: Props }): null {
    results.push(useHook(given));
    return null;
  }
  const render = (given: Props): void =>
    flushSync(() => root.render(createElement(StrictMode, {}, createElement(Component, { given }))));
  render(props);
  return {
    results,
    get current() {
      return results.at(-1) as Result;
    },
    render,
    unmount: () => root.unmount(),
  };
}
