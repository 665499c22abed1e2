/**
 * # Decoraft sharding: hash rings for processes that divide work
 */
export * from '../sharding/index.js';
