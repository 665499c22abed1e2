import type { Mutation } from '../mutation.js';

const SOURCES = 'packages/decoraft/src';
const EVENTS = {
  test: 'test/node/plain-servers/events.test.ts',
  file: `${SOURCES}/toolkit/service/events.ts`,
} as const;

/** The events of services, and the servers that have no group. */
export const PLAIN_SERVERS: readonly Mutation[] = [
  {
    ...EVENTS,
    name: 'plain servers: an ended subscription keeps its quota',
    title: 'leaves nothing behind',
    find: "this.#context.pass.account?.release('serviceSubscriptions');",
    replace: '',
  },
  {
    ...EVENTS,
    name: 'plain servers: any truthy verdict admits',
    title: 'leave the decision to admit',
    find: 'verdict !== true',
    replace: '!verdict',
  },
  {
    ...EVENTS,
    name: 'plain servers: a withdrawn subscription continues',
    title: 'are checked again',
    find: 'this.#fail(getError())',
    replace: 'undefined',
  },
  {
    ...EVENTS,
    name: 'plain servers: a subscription counts as a call',
    title: 'their own quota',
    find: 'pass.setIdle(true);',
    replace: '',
  },
  {
    ...EVENTS,
    name: 'plain servers: the server keeps the backlog of a slow subscriber',
    title: 'a slow subscriber',
    file: `${SOURCES}/toolkit/service/topic.ts`,
    find: 'if (isSlow && !isEmpty)',
    replace: 'if (isSlow && false)',
  },
  {
    ...EVENTS,
    name: 'plain servers: the client delivers a late event',
    title: 'a slow subscriber',
    file: `${SOURCES}/toolkit/client/service-events.ts`,
    find: 'monotonicMs() > dueMs) return subscription',
    replace: 'monotonicMs() > dueMs + 1e9) return subscription',
  },
  {
    name: 'plain servers: a subscription stays with the former owner',
    test: 'test/node/plain-servers/ring.test.ts',
    file: `${SOURCES}/features/sharding/live-ring.ts`,
    find: 'this.#addressListeners.emit();',
    replace: '',
  },
  {
    name: 'plain servers: closing cuts off a running call',
    test: 'test/node/plain-servers/start.test.ts',
    title: 'lets a running call finish',
    file: `${SOURCES}/node/plain-server.ts`,
    find: 'timeoutMs: options.shutdownTimeoutMs',
    replace: 'timeoutMs: 0',
  },
  {
    name: 'shutdown: a node closes its groups before its methods end',
    test: 'test/node/shutdown.test.ts',
    title: 'finishes a method',
    file: `${SOURCES}/node/assemble-node.ts`,
    find: 'await shutdown.finish();',
    replace: 'shutdown.begin();',
  },
  {
    name: 'shutdown: an unfinished body delays the end',
    test: 'test/node/signal.slow.test.ts',
    title: 'delay nothing',
    file: `${SOURCES}/node/program-requests.ts`,
    find: 'request.socket.destroy();',
    replace: 'request.socket.pause();',
  },
  {
    name: 'shutdown: methods start until the limit',
    test: 'test/node/signal.slow.test.ts',
    title: 'share one limit',
    file: `${SOURCES}/node/shutdown.ts`,
    find: 'this.#timeoutMs / 2',
    replace: 'this.#timeoutMs * 2',
  },
  {
    name: 'HTTP: a method has the deadline of a command',
    test: 'test/features/http/time-limits.test.ts',
    title: 'has no deadline',
    file: `${SOURCES}/features/http/http-api.ts`,
    find: 'hasNoTimeLimit: true',
    replace: 'hasNoTimeLimit: false',
  },
  {
    name: 'login: a server without logouts admits a login',
    test: 'test/login/login.slow.test.ts',
    title: 'unless it follows',
    file: `${SOURCES}/toolkit/rpc/security/authenticator.ts`,
    find: 'this.revocations.size > 0',
    replace: 'this.revocations.size >= 0',
  },
];
