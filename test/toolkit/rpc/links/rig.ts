import { Locks, Value } from '@decoraft/collections';
import type { ConnectOptions, Dialer } from 'decoraft/client';
import type { HostSettings } from 'decoraft/internal/host';
import { onTestFinished } from 'vitest';
import { FaultyLinks } from '../../../support/faulty-links.js';
import { VirtualCluster, type VirtualOptions } from '../../../support/virtual-cluster.js';

interface RigOptions extends VirtualOptions {
  /** Whether clients need a token. It consists of an ID and roles, separated by spaces. */
  readonly hasTokens?: boolean;
}

const TOKENS = {
  auth: ({ token = '' }: { readonly token: string | undefined }) => ({
    id: token.split(' ')[0]!,
    roles: token.split(' ').slice(1),
  }),
  roles: { 'counter.add': ['*'], 'counter.current': ['*'], 'counter.onChanged': ['*'], locks: ['*'] },
};

/** Simulates mutual TLS. */
function addCertificate(network: Dialer, node: string): Dialer {
  return {
    async dial(address, events, options) {
      const connection = await network.dial(address, events, options);
      const certificate = { commonName: node, uris: [`decoraft://cluster/${node}`] };
      Object.assign(Reflect.get(connection, 'peer') as object, { certificate });
      return connection;
    },
  };
}

/** Starts the nodes a, b and c, of which a leads. Each node and each client has its own links. */
export async function startRig(settings?: Partial<HostSettings>, overrides?: RigOptions) {
  const byNode = new Map<string, FaultyLinks>();
  const all: FaultyLinks[] = [];
  const createLinks = (network: Dialer = cluster.network): FaultyLinks => {
    all.push(new FaultyLinks(network, cluster.clock));
    return all.at(-1)!;
  };
  const cluster: VirtualCluster = new VirtualCluster(settings, {
    machines: () => ({ locks: new Locks(), value: new Value() }),
    ...overrides,
    dialer: (id, network) =>
      byNode.set(id, createLinks(overrides?.hasTokens ? addCertificate(network, id) : network)).get(id)!,
  });
  onTestFinished(() => {
    for (const links of all) links.heal();
    return cluster.close();
  });
  for (const id of 'abc') await cluster.startNode(id, overrides?.hasTokens ? TOKENS : {});
  await cluster.leadBy('a', ['main']);
  await cluster.pass(1_000);
  const [a, b, c] = [cluster.address('a'), cluster.address('b'), cluster.address('c')];
  const from = (id: string): FaultyLinks => byNode.get(id)!;
  return {
    cluster,
    addresses: { a, b, c },
    from,
    /** Silences all paths between a and the other nodes. */
    isolateLeader(): void {
      from('a').silence(b, c);
      for (const id of 'bc') from(id).silence(a);
    },
    /** Silences all paths of a node, also those of the clients that exist. */
    vanish(id: string): void {
      from(id).silence(...Array.from(byNode.keys(), (other) => cluster.address(other)));
      for (const links of all) links.silence(cluster.address(id));
    },
    heal(): void {
      for (const links of all) links.heal();
    },
    async connect(options: ConnectOptions = {}, addresses?: readonly string[]) {
      const links = createLinks();
      return { links, client: await cluster.connect({ ...options, transport: links }, addresses) };
    },
    /** Returns how long `work` takes, in virtual milliseconds. */
    async measure(work: Promise<unknown>): Promise<number> {
      const startMs = cluster.clock.monotonicMs();
      await cluster.during(work);
      return cluster.clock.monotonicMs() - startMs;
    },
  };
}
