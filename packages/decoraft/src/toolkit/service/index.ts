/**
 * # Services
 *
 * Decorated classes as RPC services. Each call runs on the node that receives it; nothing is logged,
 * replicated or retried. Arguments and stream items are checked against the table that the generator created
 * from the class.
 *
 * 1. `rpc-service.ts`: the base class and decorator for users, and the checks at registration.
 * 2. `methods.ts`: decodes arguments, calls the handler, encodes results.
 * 3. `events.ts`, `topic.ts`: the subscriptions to `@sub` fields, and the events that they share.
 * 4. `standard/`: the built-in services and machines of every node.
 * 5. `client.ts`: clients of the built-in services, also for browsers.
 */
export { defineService, rpc, type RpcOptions, RpcService } from './rpc-service.js';
export { checkResult, findFinalError } from './methods.js';
export type { ProcedureDescription } from './methods.js';
