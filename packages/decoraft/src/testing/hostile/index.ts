/**
 * # The hostile client
 *
 * The option `hostile` adds a user that holds a valid token and follows no rules, while the honest clients
 * must make progress. `messages.ts` draws its messages and HTTP requests, `client.ts` sends them, `target.ts`
 * has the machines that it may call, and `check.ts` says what it must not achieve.
 *
 * Some of its connections and requests have no token. These visitors must only reach the public query `read`.
 *
 * Not simulated: the time that requests take, and TLS. `bench/hostile/main.ts` attacks real processes.
 */
import { entities } from '../../toolkit/state-machine/index.js';
import type { Machines, SimulationOptions } from '../options.js';
import { HOSTILE, HOSTILE_QUOTAS } from './client.js';
import { Stash, STASHES, TARGET, Target } from './target.js';

export { createHostileCheck } from './check.js';
export { HostileClient } from './client.js';

/** Adds authentication, the target machines and the quotas of the hostile client to the user's options. */
export function addHostile(options: SimulationOptions): SimulationOptions {
  const { access = {}, deployments = [], principals = [] } = options;
  const { quotas } = access;
  return {
    ...options,
    machines: addTarget(options.machines),
    deployments: deployments.map((each) => ({ ...each, machines: addTarget(each.machines) })),
    principals: principals.length > 0 ? principals : [{ id: 'backend', roles: ['decoraft:admin'] }],
    access: {
      ...access,
      quotas: (principal) => {
        if (principal.id === HOSTILE.id) return HOSTILE_QUOTAS;
        return typeof quotas === 'function' ? quotas(principal) : quotas;
      },
    },
  };
}

function addTarget(machines: Machines): Machines {
  return { ...machines, [TARGET]: () => new Target(), [STASHES]: () => entities(Stash) };
}
