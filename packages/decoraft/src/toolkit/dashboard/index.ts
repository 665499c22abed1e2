/**
 * # Dashboards
 *
 * A machine class brings its own pages, problems and metrics along, as plain data that it derives from its
 * queries. The console, the command line and `/metrics` show the same data, and import no machine.
 *
 * - `dashboard.ts`: the definition that users write. `records.ts`: the data that a node sends.
 * - `machine-dashboard.ts` runs a definition. `pages.ts` and `survey.ts` bound its results.
 * - `data-browser.ts`: a dashboard that shows the fields of all machines. `data-lists.ts` reads entities and
 *   rows for it, `data-table.ts` searches them, and `value-reader.ts` reads single values.
 * - `dashboards.service.ts` serves them. `presentation.ts` is shared by the console and the command line.
 *
 * This file loads no server code; `server.ts` does.
 */
export {
  type AnyMachine,
  createDashboard,
  type Dashboard,
  type DashboardAction,
  type DashboardMetric,
  type DashboardPage,
  type DashboardQueries,
  type DashboardRequest,
  type DashboardRow,
  type DashboardSubject,
  findDashboard,
} from './dashboard.js';
export { DashboardsClient } from './generated/dashboards.client.js';
export type { DashboardSource } from './machine-dashboard.js';
export { formatDuration, formatRelativeTime, runAction } from './presentation.js';
export * from './records.js';
