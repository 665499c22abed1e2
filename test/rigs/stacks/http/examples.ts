/** Serves machines of all examples, some collections, and the classes of the HTTP tests. */
import { Counter as SharedCounter, Queues, ReplicatedMap, ReplicatedSet, Value } from '@decoraft/collections';
import { entities, startNode } from 'decoraft/server';
import { Counter } from '../../../../examples/counter/src/generated/operations.js';
import { KeyValue } from '../../../../examples/key-value/src/generated/operations.js';
import { Cart, Lobby, Show } from '../../../../examples/shop/src/generated/operations.js';
import { Results } from '../../../../examples/task-queue/src/generated/operations.js';
import { Clerk, Shop } from '../../../features/http/generated/operations.js';
import { Leases } from '../../../toolkit/state-machine/timers/generated/operations.js';

await startNode({
  http: true,
  dataDir: ':memory:',
  machines: {
    shows: entities(Show),
    carts: entities(Cart),
    lobbies: entities(Lobby),
    visits: new Counter(),
    users: new KeyValue(),
    leases: new Leases(),
    queues: new Queues(),
    results: new Results(),
    counter: new SharedCounter(),
    map: new ReplicatedMap(),
    set: new ReplicatedSet(),
    value: new Value(),
    shop: new Shop(),
  },
  services: { clerk: new Clerk() },
});
console.log('ready');
