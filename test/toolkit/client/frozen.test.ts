/** A process that is frozen between its requests, as on a serverless platform. */
import { Lock, ReplicatedMapClient } from '@decoraft/collections/client';
import type { ConnectOptions, Dialer } from 'decoraft/client';
import type { Clock } from 'decoraft/internal/base';
import type { ServerInterceptor } from 'decoraft/internal/rpc/server';
import { describe, expect, it, vi } from 'vitest';
import { GreeterClient } from '../service/generated/greeter.client.js';
import { Greeter } from '../service/generated/operations.js';
import { DeskClient } from './brief/generated/desk.client.js';
import { findKeys, getDesk, startSite } from './brief/support.js';
import { catchError } from './site.js';

const TOKEN_LIFE_MS = 20_000;
const NOT_APPLIED = { code: 'SessionExpired', mayHaveHappened: false };

/** Holds back the timers and the network events of one process. */
class Freezer {
  readonly clock: Clock;
  readonly transport: Dialer;
  #held: (() => void)[] | undefined;

  constructor(clock: Clock, network: Dialer) {
    this.clock = {
      now: () => clock.now(),
      monotonicMs: () => clock.monotonicMs(),
      after: (delayMs, callback) => {
        let isCancelled = false;
        const timer = clock.after(delayMs, () => this.#run(() => isCancelled || callback()));
        return { cancel: () => void ((isCancelled = true), timer.cancel()) };
      },
    };
    this.transport = {
      dial: (address, events, options) =>
        network.dial(
          address,
          {
            message: (bytes) => this.#run(() => events.message(bytes)),
            drained: () => this.#run(() => events.drained()),
            closed: (code, reason) => this.#run(() => events.closed(code, reason)),
          },
          options,
        ),
    };
  }

  freeze(): void {
    this.#held = [];
  }

  /** Returns the events that have been held back, in their order. */
  thaw(): (() => void)[] {
    const held = this.#held ?? [];
    this.#held = undefined;
    return held;
  }

  #run(event: () => unknown): void {
    if (this.#held) this.#held.push(event);
    else event();
  }
}

type Credential = 'certificate' | 'token' | 'token function' | 'visitor';

async function start(credential: Credential, more: Parameters<typeof startSite>[0] = {}) {
  const site = await startSite({
    services: { greeter: new Greeter() },
    visitors: {},
    auth: ({ token = '' }) => {
      const [id, endMs] = token.split(' ');
      return id
        ? { id, roles: ['decoraft:backend'], ...(endMs && { expiresAtMs: Number(endMs) }) }
        : undefined;
    },
    ...more,
  });
  const { cluster } = site;
  const caller = { certificate: { commonName: 'a', uris: ['decoraft://cluster/a'] }, remoteAddress: 'job:1' };
  const dial: Dialer['dial'] = async (_, events) =>
    cluster.assembled('a').server.connect(caller, events).connection;
  const freezer = new Freezer(cluster.clock, credential === 'certificate' ? { dial } : cluster.network);
  const credentials: Record<Credential, ConnectOptions> = {
    certificate: {},
    token: { token: 'job' },
    'token function': { token: () => `job ${cluster.clock.now() + TOKEN_LIFE_MS}` },
    visitor: { token: () => undefined, allowVisitor: true },
  };
  const { clock, transport } = freezer;
  const client = await cluster.connect({ clock, transport, ...credentials[credential] }, [
    cluster.address('a'),
  ]);
  /** Makes the call after the thaw, when the process has handled only the first `eventCount` of its pending events. */
  async function callAfter<Result>(
    frozenMs: number,
    call: () => Promise<Result>,
    eventCount = 0,
  ): Promise<Result> {
    freezer.freeze();
    await cluster.pass(frozenMs, 500);
    const events = freezer.thaw();
    for (const event of events.splice(0, eventCount)) event();
    const calling = call();
    calling.catch(() => undefined);
    // The call leaves in its own turn of the event loop.
    await cluster.pass(1, 1);
    for (const event of events) event();
    return cluster.during(calling);
  }
  return { ...site, callAfter, client, desk: getDesk(client), freezer };
}

describe.each(['certificate', 'token', 'token function'] as const)(
  'a thawed process with a %s',
  (credential) => {
    it('runs its first command once, whichever of its timers and messages come first', async () => {
      const { callAfter, cluster, desk } = await start(credential);
      await cluster.during(desk.note('first'));
      for (const [at, eventCount] of [0, 1, 2, 4, 6, Infinity].entries())
        expect(await callAfter(36_000, () => desk.note('next'), eventCount)).toBe(at + 2);
      expect(await callAfter(130_000, () => desk.note('after a brief session'))).toBe(8);
      expect(await callAfter(36_000, () => desk.read())).toHaveLength(8);
    });

    it.each(['any node', 'one server'])('calls a service of %s once', async (place) => {
      const { callAfter, client, cluster } = await start(credential);
      const greeter = new GreeterClient(
        place === 'any node' ? client : client.node(cluster.address('a')),
        'greeter',
      );
      for (const eventCount of [0, 1, 2, 4, 6, Infinity])
        expect(await callAfter(36_000, () => greeter.greet('Ada'), eventCount)).toBe('hello Ada');
    });

    it('subscribes, and takes a lock that it has taken before', async () => {
      const { callAfter, client, cluster, desk } = await start(credential);
      const lock = new Lock(client, 'locks', 'printer');
      await cluster.during(lock.using(() => desk.note('one')));
      expect(await callAfter(36_000, () => lock.using(() => desk.note('two')))).toBe(2);
      expect(await callAfter(36_000, () => desk.note('three'))).toBe(3);
      await callAfter(36_000, () => desk.onNoted().ready);
    });

    it('keeps the order of its commands in the parts of a split group', async () => {
      const { callAfter, client, cluster, split } = await start(credential);
      await split();
      const desks = findKeys(2).map((key) => getDesk(client, key));
      const write = () => Promise.all([...desks, ...desks].map((desk) => desk.note('')));
      await cluster.during(write());
      expect(await callAfter(36_000, write)).toEqual([3, 3, 4, 4]);
    });

    it('fails the command of a holder, and then continues', async () => {
      const { callAfter, cluster, desk } = await start(credential);
      await cluster.during(desk.hold('held'));
      expect(await callAfter(36_000, () => catchError(desk.note('stale')))).toMatchObject(NOT_APPLIED);
      await cluster.during(desk.onNoted().ready);
      expect(await callAfter(36_000, () => desk.note('free'))).toBe(2);
    });
  },
);

describe('a thawed process', () => {
  it('reconnects as a visitor', async () => {
    const { callAfter, client } = await start('visitor');
    expect((await callAfter(36_000, () => client.info())).members).toHaveLength(1);
  });

  it('acts as a user', async () => {
    const { callAfter, client, cluster } = await start('token');
    const desk = DeskClient.entities(client, 'desks', { actAs: { id: 'ada', roles: [] } }).get('team/desk');
    await cluster.during(desk.hold('one'));
    expect(await callAfter(36_000, () => desk.note('two'))).toBe(2);
  });

  it('has used plain entries of a map, which hold nothing', async () => {
    const { callAfter, client, cluster } = await start('certificate');
    const map = new ReplicatedMapClient(client, 'map');
    await cluster.during(map.set('plain', 1));
    await callAfter(36_000, () => map.set('plain', 2));
    expect(await cluster.during(map.get('plain'))).toBe(2);
  });

  it('replaces a connection whose token has expired during a short freeze', async () => {
    const { callAfter, client, cluster } = await start('token function');
    await cluster.pass(9_500, 500);
    const greeter = new GreeterClient(client, 'greeter');
    await cluster.during(greeter.greet('Ada'));
    expect(await callAfter(12_000, () => greeter.greet('Ada'))).toBe('hello Ada');
  });

  it('keeps an idle connection if it was never frozen', async () => {
    const { client, cluster } = await start('token');
    const statuses: string[] = [];
    client.on('statusChanged', ({ status }) => statuses.push(status));
    for (const idleMs of [9_000, 14_000, 40_000]) {
      await cluster.pass(idleMs, 500);
      await cluster.during(new GreeterClient(client, 'greeter').greet('Ada'));
    }
    expect(statuses).toEqual([]);
  });

  it('dials again if it was frozen while it was connecting', async () => {
    const { callAfter, client, cluster, freezer } = await start('token');
    const greeter = new GreeterClient(client.node(cluster.address('a')), 'greeter');
    freezer.freeze();
    await cluster.pass(36_000, 500);
    const events = freezer.thaw();
    freezer.freeze();
    for (const event of events) event();
    await cluster.pass(100);
    const timers = freezer.thaw();
    freezer.freeze();
    for (const timer of timers) timer();
    expect(await callAfter(36_000, () => greeter.greet('Ada'))).toBe('hello Ada');
  });

  it('keeps a lease that is still alive, with all that it holds', async () => {
    const { callAfter, cluster, desk } = await start('certificate');
    const session = await cluster.during(desk.hold('one'));
    expect(await callAfter(25_000, () => desk.hold('two'))).toBe(session);
  });

  it('fails the commands and service calls of work under a lock', async () => {
    const { callAfter, client, cluster, desk } = await start('certificate');
    const held = await cluster.during(new Lock(client, 'locks', 'printer').acquire());
    const calls = () => [desk.note('stale'), new GreeterClient(client, 'greeter').greet('Ada')];
    const errors = await callAfter(36_000, () => Promise.all(calls().map(catchError)));
    expect(errors).toMatchObject([NOT_APPLIED, NOT_APPLIED]);
    await cluster.during(held.release());
    expect(await cluster.during(desk.read())).toEqual([]);
  });

  it('fails the command of a lock holder whose session has ended before its time', async () => {
    const { callAfter, client, cluster, desk } = await start('token');
    await cluster.during(new Lock(client, 'locks', 'printer').acquire());
    const { sessions } = cluster.node('a').groupStatus.service;
    cluster.clock.after(1_000, () => void sessions.endSessions('job'));
    expect(await callAfter(22_000, () => catchError(desk.note('stale')))).toMatchObject(NOT_APPLIED);
  });

  it('counts as a holder if the node cannot judge its earlier commands', async () => {
    const { callAfter, cluster, desk } = await start('certificate');
    await cluster.during(desk.note('one'));
    vi.spyOn(cluster.node('a').replica.dispatcher, 'resolve').mockImplementationOnce(() => {
      throw new Error('no such command');
    });
    expect(await callAfter(36_000, () => catchError(desk.note('two')))).toMatchObject(NOT_APPLIED);
  });

  it('never repeats a command that it has sent before the freeze, nor lets a later one pass it', async () => {
    const { callAfter, cluster, desk } = await start('certificate');
    await cluster.during(desk.echo(0));
    const early = catchError(desk.with({ timeoutMs: 100_000 }).note('early'));
    expect(await callAfter(36_000, () => catchError(desk.note('late')))).toMatchObject({
      code: 'SessionExpired',
    });
    await cluster.during(early);
    expect(await cluster.during(desk.read())).toEqual(['early']);
  });

  it('never repeats a call of a service that it has sent before the freeze', async () => {
    let runCount = 0;
    const count: ServerInterceptor = (next) => (request) => {
      runCount += 1;
      return next(request);
    };
    const { callAfter, client } = await start('token', {
      services: { greeter: { service: new Greeter(), interceptors: [count] } },
    });
    const greeter = new GreeterClient(client, 'greeter');
    const early = catchError(greeter.greet('early'));
    await callAfter(36_000, () => greeter.greet('late'));
    await early;
    expect(runCount).toBe(2);
  });
});
