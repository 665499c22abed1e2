/**
 * # Services
 *
 * Decorated classes as RPC services. Each call runs on the node that receives it; nothing is logged,
 * replicated or retried. Arguments and stream items are checked against the table that the generator created
 * from the class.
 *
 * 1. `rpc-service.ts`: the base class and decorator for users, and the checks at registration.
 * 2. `methods.ts`: decodes arguments, calls the handler, encodes results.
 * 3. `standard/`: the built-in services and machines of every node.
 * 4. `client.ts`: clients of the built-in services, also for browsers.
 */
export { defineService, rpc, type RpcOptions, RpcService } from './rpc-service.js';
export { checkResult, findFinalError } from './methods.js';
export type { ProcedureDescription } from './methods.js';
