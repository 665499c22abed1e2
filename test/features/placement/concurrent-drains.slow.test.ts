import { expect, it, onTestFinished } from 'vitest';
import { SplitCluster } from '../split/support.js';

it('refuses one of two concurrent drains that would leave too few nodes', async () => {
  const cluster = await SplitCluster.create('abcd');
  onTestFinished(() => cluster.close());
  await cluster.pass(3_000);
  const drains = ['b', 'c'].map((id) => cluster.assembled('a').setDraining(id, true));
  const outcomes = await cluster.during(Promise.allSettled(drains));
  expect(outcomes.map(({ status }) => status).toSorted()).toEqual(['fulfilled', 'rejected']);
});
