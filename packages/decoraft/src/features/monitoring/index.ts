/**
 * # Monitoring
 *
 * Serves the probes and `/metrics` of a node. Other features add their figures through `FeaturePart.measure`.
 *
 * - `monitor.ts` serves the routes, and decides who may read them.
 * - `metrics.ts` collects the figures, `lag.ts` measures the lag of a replica, and `prometheus.ts` writes them.
 *
 * Builds on `membership`.
 */
export { addMonitor, isOwnHost, type Monitor } from './monitor.js';
