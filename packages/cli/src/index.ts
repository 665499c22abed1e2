/**
 * # The `decoraft` command line
 *
 * - `main.ts` connects the process to `run.ts`, which loads and runs one command of `command-list.ts`.
 *   commander parses the arguments and writes the help. `command.ts` has the shared types and parsers, and
 *   `output.ts` formats numbers and tables.
 * - One file per command: `init.ts` (copies `templates/`), `generate.ts`, `check.ts`,
 *   `explain.ts`, `simulate.ts`, `inspect.ts`, `backup.ts` and `force-new-cluster.ts`.
 * - `installation.ts` has what depends on the project's package manager.
 * - `cluster/` has the commands for a running cluster, and `history/` those that read a backup or a log.
 * - `release/` keeps code as releases, and finds earlier code in git.
 * - `report.ts` prints problems and stale files, `simulation-report.ts` the progress and totals of
 *   simulations.
 * - `dev/` brings a saved file to running nodes, for `decoraft dev` and vite. Start with `loop.ts`.
 * - `vite.ts` is a separate entry point, `@decoraft/cli/vite`: the generator as a plugin.
 *
 * Commands only print; `@decoraft/codegen`, `decoraft/testing` and `decoraft/server` do the work.
 * `npm run swarm` in the repository simulates seeds in several processes.
 */
export { run } from './run.js';
export { SimulationTotals, summarize } from './simulation-report.js';
export { EXIT, type ExitCode, type Terminal } from './command.js';
