/**
 * # Console
 *
 * The page `/console` of a node. `console.ts` of the server package decides who may open it.
 *
 * - `console.service.ts`, `records.ts`: the figures that only one node has, and changes of members.
 * - `history.ts`: the latest commands with their results.
 * - `../../console-page/`: the Preact app, from `main.tsx` to one file per view. Its `build.mjs` bundles it,
 *   and `page.ts` loads that bundle.
 */
export { findProblems } from './console.service.js';
export { ConsoleService } from './generated/console-service.operations.js';
export { CommandHistory } from './history.js';
export { loadPage } from './page.js';
export { CONSOLE_SERVICE } from './records.js';
