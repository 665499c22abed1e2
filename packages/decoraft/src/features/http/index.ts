/**
 * # JSON over HTTP
 *
 * Translates HTTP requests into the calls of an ordinary client, which is connected to this node in memory
 * with the request's token. So this layer reaches no replica, and leaves permissions and quotas to the gate of
 * `rpc/`. Reading order:
 *
 * 1. `http-api.ts`: checks the sender, finds the operation, passes the gate, and calls it.
 * 2. `callers.ts`: one client per token. `call-window.ts`: refuses its requests under overload.
 * 3. `arguments.ts`: named arguments in a URL or a body. `bodies.ts`: reads a body. `problems.ts`: errors.
 * 4. `streams.ts`: server-sent events. `subscriptions.ts`: events that resume on any node.
 * 5. `runs.ts`: requests that await a workflow.
 *
 * `openapi.ts` and `keyed-calls.ts` of `protocol/` define the URLs and idempotency keys.
 *
 * Not served: the built-in services; methods that receive a stream, because few HTTP clients can send one; and
 * commands that need a session of their own, because requests share one, which ends when they pause.
 *
 * Builds on `monitoring`.
 */
export { HttpApi, type HttpHandlers, type ServedTarget } from './http-api.js';
export { createHttpApi } from './targets.js';
