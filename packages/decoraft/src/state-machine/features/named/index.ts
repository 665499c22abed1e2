/**
 * Named subscriptions, which outlive sessions. Start with `named-subscriptions.ts`. Other layers import them
 * from here, so that the rest of this layer compiles without this folder.
 */
export { SubscriptionsMachine } from './named-calls.js';
export { NamedTopic } from './named-topic.js';
