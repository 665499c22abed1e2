import { Locks, ReplicatedMap } from '@decoraft/collections';
import type { Cluster, ConnectOptions, Dialer } from 'decoraft/client';
import { createRefusal, noopLogger } from 'decoraft/internal/base';
import type { NodeDescription } from 'decoraft/internal/node';
import { getSlot, isBriefSession, SLOT_COUNT } from 'decoraft/internal/protocol';
import type { Connection } from 'decoraft/internal/rpc';
import { entities } from 'decoraft/server';
import { onTestFinished } from 'vitest';
import { VirtualCluster } from '../../../support/virtual-cluster.js';
import { DeskClient } from './generated/desk.client.js';
import { Desk, Room } from './generated/operations.js';

export const createMachines = () => ({
  desks: entities(Desk),
  rooms: entities(Room),
  locks: new Locks(),
  map: new ReplicatedMap(),
});

export const getDesk = (client: Cluster, key = 'team/desk') => DeskClient.entities(client, 'desks').get(key);

/** Returns a key in each of `parts` equal ranges of slots. */
export function findKeys(parts: number): readonly string[] {
  const teams = Array.from({ length: 100 }, (_, at) => `team${at}`);
  const findTeam = (part: number) =>
    teams.find((team) => Math.floor((getSlot(team) * parts) / SLOT_COUNT) === part);
  return Array.from({ length: parts }, (_, part) => `${findTeam(part)}/desk`);
}

/** The network of one page. */
export class Link implements Dialer {
  isDown = false;
  losesResponses = false;
  /** While this is set, it collects the requests instead of sending them. */
  delayed: (() => void)[] | undefined;
  readonly #network: Dialer;
  readonly #open: { readonly connection: Connection; readonly abandon: () => void }[] = [];

  constructor(network: Dialer) {
    this.#network = network;
  }

  readonly dial: Dialer['dial'] = async (address, events, options) => {
    if (this.isDown) throw createRefusal('Unavailable', 'offline');
    let isAbandoned = false;
    const message = (bytes: Uint8Array) => void (this.losesResponses || isAbandoned || events.message(bytes));
    const connection = await this.#network.dial(address, { ...events, message }, options);
    const abandon = (): void => {
      isAbandoned = true;
      events.closed(1_006, 'cut');
    };
    this.#open.push({ connection, abandon });
    return {
      bufferedBytes: 0,
      send: (bytes) => {
        const copy = bytes.slice();
        if (this.delayed) this.delayed.push(() => connection.send(copy));
        else connection.send(copy);
      },
      close: (code, reason) => void (isAbandoned || connection.close(code, reason)),
    };
  };

  /** The page loses its connections, but the node does not notice. Returns a function that delivers the delayed requests. */
  cut(): () => void {
    const { delayed = [] } = this;
    this.delayed = undefined;
    this.losesResponses = false;
    for (const { abandon } of this.#open.splice(0)) abandon();
    return () => delayed.forEach((send) => send());
  }
}

/** Starts one node, on which each token is the ID of a user. */
export async function startSite(more: Partial<NodeDescription> = {}, logger = noopLogger) {
  // The network in memory has no TLS, which would identify the node.
  const caller = { certificate: { commonName: 'a', uris: ['decoraft://cluster/a'] }, remoteAddress: 'a:1' };
  const dial: Dialer['dial'] = async (_, events) =>
    cluster.assembled('a').server.connect(caller, events).connection;
  const cluster: VirtualCluster = new VirtualCluster({}, { dialer: () => ({ dial }), logger });
  onTestFinished(() => cluster.close());
  const start = async (): Promise<void> => {
    await cluster.startNode('a', {
      peers: { a: cluster.address('a') },
      machines: createMachines(),
      placement: {},
      defaultRoles: ['*'],
      secret: 'the secret of the node in the tests of brief sessions',
      auth: ({ token = '' }) => ({ id: token, roles: token === 'admin' ? ['decoraft:admin'] : [] }),
      ...more,
    });
    await cluster.until(
      'the node serves',
      () => cluster.node('a').replica.machines.activations.semanticsVersion,
    );
  };
  await start();
  async function open(token = 'ada', options: ConnectOptions = {}) {
    const link = new Link(cluster.network);
    const page = await cluster.connect({ token, transport: link, ...options }, [cluster.address('a')]);
    return { page, link, desk: getDesk(page) };
  }
  function countSessions(group = 'main') {
    const ids = Array.from(cluster.node('a', group).replica.sessions.alive())
      .filter(({ principal }) => principal?.roles.length === 0)
      .map(({ id }) => id);
    const brief = ids.filter(isBriefSession).length;
    return { brief, leases: ids.length - brief };
  }
  return {
    cluster,
    open,
    countSessions,
    split: (group = 'main') => cluster.during(cluster.assembled('a').splitGroup(group)),
    restart: () => cluster.closeNode('a').then(start),
    async replace() {
      await cluster.stopNode('a');
      cluster.loseDisk('a');
      await start();
    },
  };
}
