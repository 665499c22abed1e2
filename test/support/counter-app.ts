import type { Cluster } from 'decoraft/client';
import { CounterClient } from '../../examples/counter/src/generated/counter.client.js';

/**
 * Stands in for the generated client of the manual's counter. The counter of `examples/` states no name, because tests
 * register it under many names, so the generator writes no `createAppClient` for it.
 */
export function createAppClient(cluster: Cluster): { readonly counter: CounterClient } {
  return { counter: new CounterClient(cluster, 'counter') };
}
