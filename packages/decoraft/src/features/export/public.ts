/**
 * The export of events: named subscriptions, which outlive sessions
 *
 * @module
 */
export { eventExport } from './attach.js';
