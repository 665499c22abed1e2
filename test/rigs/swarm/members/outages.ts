import type { Cluster, Subscription } from 'decoraft/client';
import { type Clock, DecoraftError, sleep } from 'decoraft/internal/base';

const POLL_MS = 20;

/** The global time of the simulation, so that one process can check the lease of another. */
export const worldClock: Clock = {
  now: () => performance.now(),
  monotonicMs: () => performance.now(),
  after(delayMs, callback) {
    const handle = setTimeout(callback, delayMs);
    return { cancel: () => clearTimeout(handle) };
  },
};

/** Returns a connection that fails the heartbeats of a member while `isMuted()`, and passes on its commands. */
export function withMuteSwitch(client: Cluster, isMuted: () => boolean): Cluster {
  const services = { call: () => Promise.reject(new DecoraftError('Unavailable', 'muted')) };
  return override(client, () => (isMuted() ? { services, node: () => ({ services }) } : {}));
}

/** Returns a connection whose subscriptions stay live, but hold back their events while `isDelayed()`. */
export function withDelayedEvents(client: Cluster, isDelayed: () => boolean): Cluster {
  async function* delay(events: Subscription<unknown>): AsyncGenerator {
    for await (const event of events) {
      while (isDelayed()) await sleep(worldClock, POLL_MS);
      yield event;
    }
  }
  const subscribe: Cluster['subscribe'] = (call, options) => {
    const events = client.subscribe(call, options);
    return override(events, () => ({ [Symbol.asyncIterator]: () => delay(events) }));
  };
  return override(client, () => ({ subscribe }));
}

function override<Target extends object>(target: Target, getOverrides: () => object): Target {
  return new Proxy(target, {
    get(_target, name) {
      const overrides = getOverrides();
      const value: unknown = Reflect.get(Object.hasOwn(overrides, name) ? overrides : target, name);
      return typeof value === 'function' ? (value.bind(target) as unknown) : value;
    },
  });
}
