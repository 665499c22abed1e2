import { createSecret, createToken, entities } from 'decoraft/server';
import { expect, it, onTestFinished, vi } from 'vitest';
import { defineRelease } from '../../support/releases.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { Gateway, Script } from './generated/operations.js';
import { ScriptClient } from './generated/script.client.js';

it('a user can read its runs while their service steps use up its quota of work', async () => {
  const cluster = new VirtualCluster();
  onTestFinished(() => cluster.close());
  const onReply = vi.fn<() => void>();
  class Costly extends Script {
    override $resume(...args: Parameters<Script['$resume']>): void {
      onReply();
      super.$resume(...args);
    }
  }
  defineRelease(Costly);
  const gateway = new Gateway();
  const secret = createSecret();
  const peers = { a: cluster.address('a') };
  await cluster.startNode('a', {
    peers,
    secret,
    machines: { scripts: entities(Costly) },
    services: { gateway },
  });
  const ada = await cluster.connect({ token: await createToken({ secret, id: 'ada' }) });
  const { server } = cluster.assembled('a');
  const responses = Promise.withResolvers<string>();
  const charge = vi.spyOn(gateway, 'charge').mockReturnValue(responses.promise);
  const scripts = ScriptClient.entities(ada, 'scripts');
  const ids = Array.from({ length: 32 }, (_, at) => `${at}`);
  await cluster.during(
    Promise.all(ids.map((id) => scripts.get(id).start(['charge', 'visa'], ['sleep', 1e9]))),
  );
  await cluster.until('all calls are in flight', () => charge.mock.calls.length === ids.length);
  // Work takes no virtual time, so the test charges for each reply. Together they cost 32 s of the quota.
  const spend = (workMs: number) => server.getAccount({ id: 'ada', roles: [] })!.spend(workMs);
  onReply.mockImplementation(() => spend(100));
  spend(600);
  responses.resolve('paid');
  await cluster.until('the runs continue above the quota', () => onReply.mock.calls.length > 1);
  expect(await cluster.during(scripts.get('1').status())).toMatchObject({ state: 'running' });
});
