/**
 * # Decoraft membership: the members of a cluster, their groups and leaders, in Node.js and browsers
 */
export * from '../membership/index.js';
