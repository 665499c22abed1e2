/**
 * # Export of events
 *
 * Named subscriptions outlive sessions, so a consumer misses no event. Start with `named-subscriptions.ts`.
 *
 * Builds on no other feature.
 */
export { eventExport } from './attach.js';
export { NamedSubscriptions } from './named-subscriptions.js';
export { NamedTopic } from './named-topic.js';
