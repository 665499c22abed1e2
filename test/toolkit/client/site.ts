import { CronJobs, Elections, Locks, Queues, ResultStore } from '@decoraft/collections';
import type { ConnectOptions, DecoraftError, Dialer } from 'decoraft/client';
import { createRefusal, sleep } from 'decoraft/internal/base';
import type { Connection } from 'decoraft/internal/rpc';
import { entities } from 'decoraft/server';
import { onTestFinished } from 'vitest';
import { Bill } from '../../features/erasure/generated/operations.js';
import { Greeter } from '../service/generated/operations.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { NotesClient } from './generated/notes.client.js';
import { Notes } from './generated/operations.js';

export const TOKEN_LIFE_MS = 60_000;

/** Only the node can tell the user of an opaque token. */
const TOKENS = {
  opaque: (user: string, endMs: number) => `${user} ${endMs} `,
  JWT: (user: string, endMs: number) => `${user} ${endMs} .${btoa(JSON.stringify({ sub: user }))}.`,
};

/** Returns the error of a call, or `undefined` if it succeeds. */
export const catchError = (call: Promise<unknown>) =>
  call.then(
    () => undefined,
    (thrown: DecoraftError) => thrown,
  );

/** The network of one page. Every address leads to the node `a`. */
class Link implements Dialer {
  isUp = true;
  losesResponses = false;
  /** Dials of this address take a minute. */
  slowAddress: string | undefined;
  /** All bytes that the page has sent. */
  sentText = '';
  readonly #cluster: VirtualCluster;
  readonly #connections: Connection[] = [];

  constructor(cluster: VirtualCluster) {
    this.#cluster = cluster;
  }

  readonly dial: Dialer['dial'] = async (address, events, options) => {
    if (!this.isUp) throw createRefusal('Unavailable', 'offline');
    if (address === this.slowAddress) await sleep(this.#cluster.clock, 60_000);
    const message = (bytes: Uint8Array) => void (this.losesResponses || events.message(bytes));
    const connection = await this.#cluster.network.dial(
      this.#cluster.address('a'),
      { ...events, message },
      options,
    );
    const send = connection.send.bind(connection);
    connection.send = (bytes, ...others) => {
      this.sentText += Buffer.from(bytes).toString('latin1');
      send(bytes, ...others);
    };
    this.#connections.push(connection);
    return connection;
  };

  /** Closes the open connections. */
  cut({ staysDown = false } = {}): void {
    this.isUp = !staysDown;
    this.losesResponses = false;
    for (const connection of this.#connections.splice(0)) connection.close(1_000, 'cut');
  }
}

function startNode(cluster: VirtualCluster, revoked: ReadonlySet<string>): Promise<void> {
  return cluster.startNode('a', {
    peers: { a: cluster.address('a') },
    machines: {
      notes: new Notes(),
      locks: new Locks(),
      queues: new Queues(),
      store: new ResultStore(),
      cron: new CronJobs(),
      elections: new Elections(),
      bills: entities(Bill),
    },
    services: { greeter: new Greeter() },
    isRevoked: ({ id }) => revoked.has(id),
    defaultRoles: ['*'],
    auth: ({ token = '' }) => {
      const [user = '', endMs] = token.split(' ');
      return endMs ? { id: user, roles: ['decoraft:backend'], expiresAtMs: Number(endMs) } : undefined;
    },
  });
}

/** Starts a node, and a page on which Ada is logged in. The page reaches the node under three addresses. */
export async function startSite(kind: keyof typeof TOKENS = 'opaque', options: ConnectOptions = {}) {
  const cluster = new VirtualCluster({}, { handMadeGroups: ['other'] });
  onTestFinished(() => cluster.close());
  const revoked = new Set<string>();
  await startNode(cluster, revoked);
  await cluster.leader();
  const issue = (user: string) => TOKENS[kind](user, cluster.clock.now() + TOKEN_LIFE_MS);
  const login = { calls: 0, respond: (): string | undefined | Promise<string> => issue('ada') };
  const token = () => {
    login.calls += 1;
    return login.respond();
  };
  const link = new Link(cluster);
  const addresses = ['ws://one', 'ws://two', 'ws://three'];
  const page = await cluster.connect({ token, transport: link, ...options }, addresses);
  const resets: string[] = [];
  page.on('reset', ({ reason }) => resets.push(reason));
  const connectAs = (user: string) => cluster.connect({ token: () => issue(user) }, [cluster.address('a')]);
  return {
    cluster,
    page,
    notes: new NotesClient(page, 'notes'),
    link,
    login,
    resets,
    revoked,
    issue,
    connectAs,
    /** Does not notify the client. */
    setUser: (user: string | undefined) => void (login.respond = () => user && issue(user)),
    readNotes: async (user: string) => cluster.during(new NotesClient(await connectAs(user), 'notes').mine()),
    recreate: async () => {
      await cluster.stopNode('a');
      cluster.loseDisk('a');
      await startNode(cluster, revoked);
      await cluster.leader();
    },
  };
}
