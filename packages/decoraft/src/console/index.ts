/**
 * # Console
 *
 * The page `/console` of a node. `console.ts` of the server package decides who may open it.
 *
 * - `console.service.ts`, `records.ts`: the figures that only one node has, and changes of members.
 * - `history.ts`: the latest commands with their results.
 * - `../../console-page/`: the Preact app, from `main.tsx` to one file per view. Its `build.mjs` bundles it.
 */
export { findProblems } from './console.service.js';
export { ConsoleService } from './generated/console-service.operations.js';
export { CommandHistory } from './history.js';
export { CONSOLE_SERVICE } from './records.js';

export interface Page {
  /** The whole page, with its script and styles. */
  readonly html: string;
  /** The same as gzip. */
  readonly compressed: Uint8Array;
  /** Its Content-Security-Policy. */
  readonly policy: string;
}

/** Loads the page at its first use. A module, unlike a file, is also part of an application's bundle. */
export function loadPage(): Promise<Page> {
  return import('./bundle.js');
}
