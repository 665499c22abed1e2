/**
 * The table of promises. It crosses each host with each interface and each kind of call. A cell passes, or says why it
 * cannot apply.
 */
import { createLoginToken, Logouts } from '@decoraft/better-auth/server';
import { type Cluster, connect } from 'decoraft/client';
import { createSecret, createToken, startNode } from 'decoraft/server';
import { PassThrough } from 'node:stream';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { type Auth, createAuth, createAuthMachines, signUp } from '../../login/support.js';
import { freePeers } from '../../support/node-process.js';
import type { Visit } from './desk.service.js';
import { Desk } from './generated/operations.js';
import { type Call, connections, type Interface, INTERFACES, type Kind, KINDS } from './interfaces.js';

const HOSTS = ['a node', 'a plain server'] as const;
type HostName = (typeof HOSTS)[number];

const POLL = { timeout: 15_000, interval: 10 };
const secret = createSecret();
const logged: string[] = [];
const logger = { log: (level: string, message: string) => void (level === 'error' && logged.push(message)) };

async function startHost(name: HostName, backend?: Cluster) {
  const desk = new Desk();
  const peers = await freePeers(['a']);
  const common = {
    secret,
    http: true,
    logger,
    handleSignals: false,
    services: { desk },
  } as const;
  if (name === 'a node') {
    const machines = createAuthMachines();
    return { desk, host: await startNode({ ...common, id: 'a', peers, dataDir: ':memory:', machines }) };
  }
  const logouts = new Logouts();
  await logouts.follow(backend!);
  const { isRevoked } = logouts;
  return { desk, host: await startNode({ ...common, machines: false, listen: peers['a']!, isRevoked }) };
}

type Host = Awaited<ReturnType<typeof startHost>>;

let hosts: Record<HostName, Host>;
let backend: Cluster;
let auth: Auth;

beforeAll(async () => {
  const node = await startHost('a node');
  backend = await connect([node.host.address], { secret });
  auth = createAuth(backend);
  hosts = { 'a node': node, 'a plain server': await startHost('a plain server', backend) };
});

afterAll(async () => {
  await Promise.all([backend, ...connections].map((cluster) => cluster.close()));
  await Promise.all(Object.values(hosts).map(({ host }) => host.close()));
  expect(logged).toEqual([]);
});

/** One cell of the table. Each has a user of its own. */
class Cell {
  readonly id = crypto.randomUUID();
  readonly hostName: HostName;
  readonly via: Interface;
  readonly kind: Kind;
  served: Host;

  constructor(hostName: HostName, via: Interface, kind: Kind) {
    this.hostName = hostName;
    this.via = via;
    this.kind = kind;
    this.served = hosts[hostName];
  }

  /** Resolves with the value or with the error. */
  async call(options: Partial<Call> = {}): Promise<unknown> {
    const { id, kind } = this;
    const token = await createToken({ secret, id, roles: ['staff'] });
    const call = { address: this.served.host.address, id, kind, token, ...options };
    return INTERFACES[this.via](call).catch((thrown: unknown) => thrown);
  }

  /** Waits until the call has reached the service. */
  findVisit(): Promise<Visit> {
    return vi.waitUntil(() => this.served.desk.visits.get(this.id), POLL);
  }

  /** Waits until the server counts nothing for the call, and has closed its stream. */
  async expectRelease({ stream }: Visit): Promise<void> {
    const { server } = this.served.host;
    const account = server.getAccount({ id: this.id, roles: ['staff'] })!;
    const getHeld = () => [
      account.getHeld('calls'),
      account.getHeld('serviceSubscriptions'),
      stream?.destroyed ?? true,
    ];
    await vi.waitFor(() => expect(getHeld()).toEqual([0, 0, true]), POLL);
  }
}

const PROMISES: Record<string, (cell: Cell) => Promise<void>> = {
  async 'needs its roles'(cell) {
    const token = await createToken({ secret, id: cell.id });
    expect(await cell.call({ token })).toMatchObject({ code: 'PermissionDenied' });
    expect(cell.served.desk.visits.has(cell.id)).toBe(false);
  },

  async 'ends with its login, which then starts no other'(cell) {
    const { headers } = await signUp(auth, cell.id);
    const token = (await createLoginToken(auth, { headers, secret, getRoles: () => ['staff'] }))!;
    const calling = cell.call({ token });
    const { signal } = await cell.findVisit();
    await auth.api.signOut({ headers });
    await vi.waitUntil(() => signal.aborted, POLL);
    expect(await calling).toHaveProperty('code');
    expect(await cell.call({ token, id: 'later' })).toMatchObject({ code: 'Unauthenticated' });
    expect(cell.served.desk.visits.has('later')).toBe(false);
  },

  async 'passes on a declared error'(cell) {
    const data = { code: 'declined', data: { reason: 'closed' } };
    expect(await cell.call({ id: 'declined' })).toMatchObject({ code: 'CommandRejected', data });
  },

  async 'ends at its deadline'(cell) {
    const source = new PassThrough({ objectMode: true });
    const calling = cell.call({ source, timeoutMs: 3_000 });
    const visit = await cell.findVisit();
    expect(await calling).toMatchObject({ code: 'Indeterminate' });
    await vi.waitUntil(() => visit.signal.aborted, POLL);
    await cell.expectRelease(visit);
    expect(source.destroyed).toBe(cell.kind === 'a sent stream');
  },

  async 'ends when it is cancelled'(cell) {
    const source = new PassThrough({ objectMode: true });
    const cancelling = new AbortController();
    const calling = cell.call({ source, signal: cancelling.signal });
    const visit = await cell.findVisit();
    cancelling.abort();
    expect(await calling).toMatchObject({ name: 'AbortError' });
    await vi.waitUntil(() => visit.signal.aborted, POLL);
    await cell.expectRelease(visit);
    expect(source.destroyed).toBe(cell.kind === 'a sent stream');
  },

  async 'finishes in a shutdown, or ends at once if it is a stream'(cell) {
    const own = await startHost(cell.hostName, backend);
    cell.served = own;
    const calling = cell.call();
    const visit = await cell.findVisit();
    // The end of another stream shows that the shutdown has begun.
    const witness = cell.call({ kind: 'an event', id: 'witness' });
    await vi.waitUntil(() => own.desk.visits.has('witness'), POLL);
    const closing = own.host.close();
    expect(await witness).toMatchObject({ code: 'Unavailable' });
    if (cell.kind === 'a method') visit.finish();
    const code = cell.kind === 'an event' ? 'Unavailable' : 'Indeterminate';
    expect(await calling).toEqual(cell.kind === 'a method' ? 'done' : expect.objectContaining({ code }));
    await closing;
    expect(visit.signal.aborted).toBe(cell.kind !== 'a method');
  },

  async 'releases all that it has held'(cell) {
    const source = new PassThrough({ objectMode: true });
    const calling = cell.call({ source });
    const visit = await cell.findVisit();
    visit.finish();
    expect(await calling).toBe('done');
    await cell.expectRelease(visit);
    expect(source.destroyed).toBe(cell.kind === 'a sent stream');
  },
};

function findExemption(via: Interface, kind: Kind, promise: string): string | undefined {
  if (via === 'HTTP' && kind === 'a sent stream') return 'the API has no route for such a method';
  if (promise !== 'ends at its deadline') return undefined;
  if (via === 'HTTP') return 'a request has no deadline, and its caller cancels it';
  return kind === 'an event' ? 'its time limit only covers the registration' : undefined;
}

describe.concurrent.each(HOSTS)('on %s', (host) => {
  describe.each(Object.keys(INTERFACES) as Interface[])('through %s', (via) => {
    for (const kind of KINDS)
      for (const [promise, check] of Object.entries(PROMISES)) {
        const exemption = findExemption(via, kind, promise);
        if (exemption) it.skip(`${kind} ${promise}: does not apply, because ${exemption}`);
        else it.concurrent(`${kind} ${promise}`, () => check(new Cell(host, via, kind)));
      }
  });
});
