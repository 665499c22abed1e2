import { ClusterAdmin } from 'decoraft/server';
import { expect, it, onTestFinished } from 'vitest';
import { VirtualCluster } from '../../../../support/virtual-cluster.js';
import { Radio } from './generated/operations.js';
import { Radio as NextRadio } from './release-2/generated/operations.js';
import { RadioClient } from './release-2/generated/radio.client.js';

it('a rollback that removes a property of a parameter ends the subscriptions that use it, and no others', async () => {
  let Machine: typeof Radio | typeof NextRadio = Radio;
  const cluster = await VirtualCluster.start({}, { machines: () => ({ radio: new Machine() }) });
  onTestFinished(() => cluster.close());
  await cluster.pass(2_000, 50);
  Machine = NextRadio;
  for (const id of ['a', 'b', 'c']) {
    await cluster.closeNode(id);
    await cluster.startNode(id);
    await cluster.pass(2_000, 50);
  }
  const radio = new RadioClient(await cluster.connect(), 'radio');
  const national = radio.onPlayed({ name: 'jazz' });
  const regional = radio.onPlayed({ name: 'jazz', region: 'north' });
  await cluster.during(Promise.all([national.ready, regional.ready]));

  const { clock, network: transport } = cluster;
  const admin = new ClusterAdmin({ addresses: [cluster.address('a')], clock, transport });
  await cluster.during(admin.rollBack().finally(() => admin.close()));
  await cluster.during(radio.play('jazz', 'So What'));

  const [next, ended] = [national, regional].map((events) => events[Symbol.asyncIterator]());
  expect(await cluster.during(next!.next())).toMatchObject({ value: 'So What' });
  await expect(cluster.during(ended!.next())).rejects.toMatchObject({
    code: 'SchemaMismatch',
    message: expect.stringContaining('channel.region'),
  });
});
