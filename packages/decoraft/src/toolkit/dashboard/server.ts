/** # Dashboards on a node */
export { Dashboards } from './generated/dashboards.operations.js';
export { listDashboards } from './machine-dashboard.js';
export { isCounter } from './survey.js';
