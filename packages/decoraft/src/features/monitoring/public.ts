/**
 * Probes and metrics for a server that is assembled by hand
 *
 * @module
 */
export { addMonitor, type Monitor, type MonitorOptions } from './monitor.js';
