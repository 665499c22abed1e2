import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { afterEach, expect, it } from 'vitest';
import { closeAll, later } from '../../support/later.js';
import { freePeers } from '../../support/node-process.js';
import { Renamed } from './generated/operations.js';
import { OriginalClient } from './generated/original.client.js';
import { RenamedClient } from './generated/renamed.client.js';

afterEach(closeAll);

async function start() {
  const peers = await freePeers(['a']);
  const node = later(
    await startNode({
      id: 'a',
      peers,
      dataDir: ':memory:',
      machines: {},
      services: { greeter: new Renamed() },
      http: true,
    }),
  );
  return { node, cluster: later(await connect([node.address])) };
}

it('clients from before and after a rename reach a method and an event', async () => {
  const { cluster } = await start();
  const [older, newer] = [new OriginalClient(cluster, 'greeter'), new RenamedClient(cluster, 'greeter')];
  const names: string[] = [];
  await older.onHello((name) => void names.push(name));
  await newer.onGreeted((name) => void names.push(name));
  expect([await older.hello('Ada'), await newer.greet('Bo')]).toEqual(['hello Ada', 'hello Bo']);
  await expect.poll(() => names).toEqual(['Ada', 'Ada', 'Bo', 'Bo']);
});

it.each(['hello', 'greet'])('HTTP and workflows reach the method as %s', async (name) => {
  const { node } = await start();
  const response = await fetch(`http://${node.address}/api/greeter/${name}`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: '{"name":"Ada"}',
  });
  expect(await response.text()).toContain('hello Ada');
  expect(node.server.findUnaryMethod('greeter', name)).toMatchObject({ name: 'greet' });
});
