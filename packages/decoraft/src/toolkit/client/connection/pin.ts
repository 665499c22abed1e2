import type { Login } from './login.js';

/**
 * Implements `Cluster.pin`.
 *
 * @param getSignal Returns the signal of the current user and cluster.
 */
export function createPin(login: Login | undefined, getSignal: () => AbortSignal) {
  const pin = {
    signal: getSignal(),
    run<Result>(call: () => Promise<Result>): Promise<Result> {
      const start = async (): Promise<Result> => {
        pin.signal.throwIfAborted();
        return call();
      };
      const held = login?.heldCalls;
      if (!held) return start();
      return new Promise((resolve, reject) => {
        held.push((failure) => (failure ? reject(failure) : resolve(start())));
      });
    },
  };
  // Like a call, work that starts during a refresh belongs to the new user.
  login?.heldCalls?.push(() => (pin.signal = getSignal()));
  return pin;
}
