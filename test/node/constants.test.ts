import { connect } from 'decoraft/client';
import { createSecret, startNode } from 'decoraft/server';
import { describe, expect, it, onTestFinished } from 'vitest';
import { VirtualCluster } from '../support/virtual-cluster.js';

describe('a value that is constant for applications is an unknown option', () => {
  it.each([
    ['settings', 'tickMs'],
    ['settings', 'maxPendingProposals'],
    ['limits', 'keepAliveTimeoutMs'],
    ['groupLimits', 'cachedReplies'],
    ['quotas', 'commands'],
    ['quotas', 'logLines'],
  ])('of startNode: %s.%s', async (option, name) => {
    const starting = startNode({
      id: 'a',
      peers: { a: '127.0.0.1:0' },
      dataDir: ':memory:',
      handleSignals: false,
      machines: {},
      secret: createSecret(),
      [option]: { [name]: 10_000 },
    });
    await expect(starting.then((node) => node.close())).rejects.toThrow(`${option}: unknown option ${name};`);
  });

  it.each([
    ['limits', 'maxStreams'],
    ['window', 'maxInFlight'],
  ])('of connect: %s.%s', async (option, name) => {
    const connecting = connect(['127.0.0.1:1'], { connectTimeoutMs: 1, [option]: { [name]: 10 } });
    await expect(connecting).rejects.toThrow(new RegExp(`unknown option (window\\.)?${name};`));
  });

  it('of configure', async () => {
    const cluster = await VirtualCluster.start();
    onTestFinished(() => cluster.close());
    const configuring = cluster.node('a').configure({ cachedReplies: 10 } as object);
    await expect(cluster.during(configuring)).rejects.toThrow('groupLimits: unknown option cachedReplies;');
  });
});
