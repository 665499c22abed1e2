/**
 * Only for generated code: what `*.operations.ts` and `application.release.ts` import
 *
 * Applications never import this module.
 *
 * @module
 */
export { defineService } from '../toolkit/service/index.js';
export { Application, defineOperations } from '../toolkit/state-machine/index.js';
// For the built-in collections and their release files: see `state-machine/machines/without-rollback.ts`.
export { dependOnKey, invalidateKey } from '../toolkit/state-machine/index.js';
// For the rate limit of the built-in collections, which tells callers apart as a node does its visitors.
export { getNetwork } from '../toolkit/rpc/visitors/network.js';
// For the web server of the login, which reads the header of a proxy as a node does.
export { VisitorAddresses } from '../toolkit/rpc/visitors/address.js';
// For the login, whose logouts each node must follow.
export { withRevocations } from '../toolkit/server/group/revocation-lists.js';
// For the login, whose tokens a server must recognise, and whose unfinished requests must not delay a shutdown.
export { LOGIN_TOKEN_PREFIX } from '../toolkit/rpc/security/login-tokens.js';
export { markBodyDispensable } from '../toolkit/rpc/server/dispensable-bodies.js';
