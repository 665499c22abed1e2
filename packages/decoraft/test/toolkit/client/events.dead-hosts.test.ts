import { once } from 'node:events';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { noopLogger, VirtualClock } from '../../../src/toolkit/base/index.js';
import {
  EventDispatcher,
  type EventDispatcherOptions,
} from '../../../src/toolkit/client/events/event-dispatcher.js';
import { ClientSubscription } from '../../../src/toolkit/client/events/subscription.js';
import { encodeSessionTimeout } from '../../../src/toolkit/protocol/index.js';

const NO_BYTES = new Uint8Array(0);

it('a relayed event stream without a response moves to the follower that relays a heartbeat', async () => {
  const requestedFrom: string[] = [];
  let follower = 'dead:1';
  const channel = {
    call: async () => encodeSessionTimeout(30_000),
    async *stream(_service: number, _method: number, _request: unknown, { signal }: { signal: AbortSignal }) {
      requestedFrom.push(follower);
      await once(signal, 'abort');
      yield* [];
    },
  };
  const events = createDispatcher(() => ({ address: follower, channel, insteadOf: 'leader:1' }));
  await events.register(
    new ClientSubscription(events),
    { machine: 'm', operation: 1, name: 'onChanged', args: [] },
    {},
  );
  await nextTurn();

  follower = 'alive:1';
  await events.acknowledge();
  await nextTurn();
  events.close();
  expect(requestedFrom).toEqual(['dead:1', 'alive:1']);
});

/** Returns a dispatcher with an open session, in which every registration succeeds. */
function createDispatcher(getRoute: () => object): EventDispatcher {
  const events: EventDispatcher = new EventDispatcher({
    seen: {},
    nodes: { toLeader: async () => getRoute(), noteLeader: () => undefined },
    commands: {
      session: 1,
      onExpired: () => undefined,
      async submit(_call: unknown, _options: unknown, createProposal: (origin: object) => unknown) {
        createProposal({ session: 1 });
        return { index: 2, term: 1, outcome: { kind: 'value', value: NO_BYTES } };
      },
    },
    contracts: { encode: () => NO_BYTES },
    router: { find: () => events },
    ports: { clock: new VirtualClock() },
    logger: noopLogger,
    sessionTimeoutMs: 30_000,
  } as unknown as EventDispatcherOptions);
  return events;
}
