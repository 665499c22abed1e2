import { type Cluster, type ConnectOptions, DecoraftError, type Dialer } from 'decoraft/client';
import type { NodeDescription } from 'decoraft/internal/node';
import { onTestFinished } from 'vitest';
import { VirtualCluster } from '../../../support/virtual-cluster.js';
import { Desk } from '../security/generated/operations.js';
import { createAppClient } from './generated/client.js';
import { machines } from './generated/server.js';

/** Returns a cluster whose nodes identify themselves to each other, although they have no TLS. */
export function createCluster(log: string[] = []): VirtualCluster {
  const dialer = (id: string): Dialer => ({
    async dial(address, events) {
      const node = [...cluster.nodes.values()].find((each) => each.address === address);
      if (!node) throw new DecoraftError('Unavailable', `${address} is down`);
      const certificate = { commonName: id, uris: [`decoraft://cluster/${id}`] };
      return node.server.connect({ certificate, remoteAddress: `${id}:1` }, events).connection;
    },
  });
  const cluster = new VirtualCluster({}, { dialer, logger: { log: (_level, message) => log.push(message) } });
  onTestFinished(() => cluster.close());
  return cluster;
}

/** Starts one node that admits visitors, and on which Ada has written a post. A token is the ID of its user. */
export async function startSite(options: Partial<NodeDescription> = {}) {
  const log: string[] = [];
  const cluster = createCluster(log);
  await cluster.startNode('a', {
    peers: { a: cluster.address('a') },
    machines,
    services: { desk: new Desk() },
    auth: ({ token }) => (token === undefined || token === 'expired' ? undefined : { id: token, roles: [] }),
    visitors: {},
    ...options,
  });
  await cluster.leader();
  const node = cluster.assembled('a');
  const dialFrom = (host: string): Dialer => ({
    dial: async (_address, events) => node.server.connect({ remoteAddress: `${host}:1` }, events).connection,
  });
  const connect = async (connectOptions: ConnectOptions) => {
    const client: Cluster = await cluster.connect(connectOptions, ['ws://site']);
    return { client, ...createAppClient(client) };
  };
  const logIn = (token: string) => connect({ token, transport: dialFrom('198.51.100.1') });
  const ada = await logIn('ada');
  await cluster.during(ada.posts.get('ada').write('public title', 'private draft'));
  return {
    cluster,
    node,
    log,
    ada,
    dialFrom,
    logIn,
    visit: (host = '203.0.113.1', connectOptions: ConnectOptions = {}) =>
      connect({ transport: dialFrom(host), ...connectOptions }),
    /** Returns the result of a call, or the code of its error. */
    attempt: (call: Promise<unknown>) => cluster.during(call.catch(({ code }: { code: string }) => code)),
    readMetric: async (series: string) => {
      const lines = (await cluster.during(node.monitor.collectMetrics())).split('\n');
      return Number(lines.find((line) => line.startsWith(`decoraft_${series} `))?.split(' ')[1]);
    },
  };
}
