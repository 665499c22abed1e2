import { onTestFinished, vi } from 'vitest';
import type { CounterClient } from '../../examples/counter/src/generated/counter.client.js';
import { SourceCounter } from '../support/source-counter.js';
import type { VirtualCluster } from '../support/virtual-cluster.js';

export const recurse = (): number => recurse() + 1;

/** Makes `add(13)` of a {@link SourceCounter} overflow the stack on all nodes, until the end of the test. Returns a function that ends it sooner. */
export function breakCounter(): () => void {
  const add = Reflect.get(SourceCounter.prototype, 'add');
  const spy = vi.spyOn(SourceCounter.prototype, 'add').mockImplementation(function (
    this: SourceCounter,
    amount,
  ) {
    return amount === 13 ? recurse() : add.call(this, amount);
  });
  const repair = (): void => spy.mockRestore();
  onTestFinished(repair);
  return repair;
}

/**
 * Makes a group wait for an operator. Node a acknowledges `add(13)`, and all nodes stop. Only b and c start again, and
 * cannot finish that call.
 */
export async function blockGroup(cluster: VirtualCluster, counter: CounterClient, group = 'main') {
  await cluster.leadBy('a', [group]);
  await cluster.during(counter.add(13));
  // A node that closes may append entries, which would prove that node a has finished the call.
  const closing = ['a', 'b', 'c'].map((id) => cluster.node(id, group).close({ handOver: false }));
  await cluster.during(Promise.all(closing));
  await cluster.closeNode('a', 'b', 'c');
  const repair = breakCounter();
  for (const id of ['b', 'c']) await cluster.startNode(id);
  const findCall = (id: string) => cluster.node(id, group).groupStatus.awaitedCall;
  const { position } = await cluster.until('both nodes wait', () => findCall('b') && findCall('c'));
  return { index: position.index, repair };
}
