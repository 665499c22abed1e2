/** `cluster.node(function)` follows an owner that the client must ask for, and `ring.whileOwned` tells the server. */
import { DecoraftError } from 'decoraft/client';
import type { Dialer } from 'decoraft/internal/rpc';
import { Member } from 'decoraft/membership';
import { ShardRing } from 'decoraft/sharding';
import { describe, expect, it, onTestFinished } from 'vitest';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { createAppClient } from './generated/client.js';
import { auth, createFreezer, getCode, serveRooms } from './support.js';

/** Two servers, and a client that asks `directory` for the owner. The client can stop hearing the first server. */
async function start() {
  const world = new VirtualCluster();
  onTestFinished(() => world.close());
  const [one, two] = [await serveRooms(world, 'one:1'), await serveRooms(world, 'two:1')];
  await serveRooms(world, 'directory:1');
  const freezer = createFreezer(world.network);
  const transport: Dialer = {
    dial: (address, ...rest) =>
      (address === 'one:1' ? freezer.transport : world.network).dial(address, ...rest),
  };
  const cluster = await world.connect({ token: 'backend', transport }, ['directory:1']);
  const directory = { askedCount: 0, answer: async (): Promise<string> => 'one:1' };
  const node = cluster.node(() => (directory.askedCount++, directory.answer()));
  const { rooms } = createAppClient(node);
  const runs: string[] = [];
  one.rooms.work = async () => void runs.push('one');
  two.rooms.work = async () => void runs.push('two');
  const listen = async () => {
    const seen: unknown[] = [];
    const stop = await world.during(rooms.onGuarded('a', (value) => seen.push(value)));
    stop.onGap(() => seen.push('gap'));
    return { seen, stop };
  };
  const moveKey = () => void (directory.answer = async () => 'two:1');
  return { world, cluster, node, rooms, one, two, freezer, directory, runs, listen, moveKey };
}

const notOwner = () => new DecoraftError('Unavailable', 'not the owner');

describe('a node that follows a function', () => {
  it('asks once for all calls, and not at all before the first', async () => {
    const { directory, listen, node, rooms, runs, world } = await start();
    expect(() => node.address).toThrow('the owner is not known yet');
    await world.during(Promise.all([rooms.wait(), rooms.wait()]));
    const { stop } = await listen();
    await world.pass(20_000);
    await stop();
    await world.during(rooms.wait());
    expect([directory.askedCount, node.address, runs]).toEqual([1, 'one:1', ['one', 'one', 'one']]);
  });

  it('moves callbacks and unsent calls from a lost server, although the first answers are outdated', async () => {
    const { directory, listen, moveKey, one, rooms, runs, two, world } = await start();
    const { seen } = await listen();
    await world.during(one.server.close());
    const call = rooms.wait();
    await world.pass(5_000);
    // The backoff allows four questions a second on average.
    expect(directory.askedCount).toBeGreaterThan(5);
    expect(directory.askedCount).toBeLessThan(35);
    moveKey();
    await world.pass(1_100);
    two.rooms.onGuarded('a').notify(1);
    await world.pass(20);
    expect([await call, runs, seen]).toEqual(['done', ['two'], ['gap', 1]]);
  });

  it('leaves a silent server after two seconds, and sends it no further call', async () => {
    const { directory, freezer, listen, moveKey, rooms, runs, two, world } = await start();
    const { seen } = await listen();
    freezer.freeze();
    await world.pass(1_900);
    expect(directory.askedCount).toBe(1);
    await world.pass(200);
    expect(directory.askedCount).toBe(2);
    const call = rooms.wait();
    await world.pass(3_000);
    moveKey();
    await world.pass(1_100);
    expect([await call, runs, seen, two.countStreams()]).toEqual(['done', ['two'], ['gap'], 1]);
  });

  it('stays with a silent server that remains the owner', async () => {
    const { freezer, listen, rooms, runs, world } = await start();
    const { seen } = await listen();
    freezer.freeze();
    await world.pass(2_500);
    const call = rooms.wait();
    await world.pass(500);
    freezer.thaw();
    expect([await world.during(call), runs, seen]).toEqual(['done', ['one'], []]);
  });

  it('reports one gap when the server ends a subscription, and refuses the next ones', async () => {
    const { listen, moveKey, one, two, world } = await start();
    const owned = new AbortController();
    one.rooms.decide = () => (owned.signal.throwIfAborted(), { until: owned.signal });
    const { seen } = await listen();
    owned.abort(notOwner());
    await world.pass(1_000);
    moveKey();
    await world.pass(1_100);
    expect([seen, one.countStreams(), two.countStreams()]).toEqual([['gap'], 0, 1]);
  });

  it('repeats a first subscription that a former owner has refused', async () => {
    const { listen, moveKey, one, two } = await start();
    one.rooms.decide = () => (moveKey(), Promise.reject(notOwner()));
    expect([(await listen()).seen, two.countStreams()]).toEqual([[], 1]);
  });

  it('does not mistake the wait for an owner for a backlog of events', async () => {
    const { listen, moveKey, one, two, world } = await start();
    one.rooms.decide = () => Promise.reject(notOwner());
    world.clock.after(5_000, moveKey);
    const { seen } = await listen();
    two.rooms.onGuarded('a').notify(1);
    await world.pass(20);
    expect(seen).toEqual([1]);
  });

  it('fails a call with the permanent error of a slow function', async () => {
    const { directory, rooms, world } = await start();
    const refusal = new DecoraftError('PermissionDenied', 'not yours');
    directory.answer = () => new Promise((_, reject) => world.clock.after(3_000, () => reject(refusal)));
    expect(await world.during(getCode(rooms.wait()))).toBe('PermissionDenied');
    directory.answer = async () => 'one:1';
    expect(await world.during(rooms.wait())).toBe('done');
  });

  it('fails a call whose method is not the owner, and then moves the callbacks', async () => {
    const { listen, moveKey, one, rooms, runs, world } = await start();
    const { seen } = await listen();
    one.rooms.work = () => (runs.push('one'), moveKey(), Promise.reject(notOwner()));
    expect(await world.during(getCode(rooms.wait()))).toBe('Indeterminate');
    await world.pass(100);
    expect([runs, seen]).toEqual([['one'], ['gap']]);
  });

  it('never repeats a call that was sent to a server that it then loses', async () => {
    const { moveKey, one, rooms, runs, world } = await start();
    one.rooms.work = async () => (runs.push('one'), moveKey(), world.network.sever('one:1'));
    expect(await world.during(getCode(rooms.wait()))).toBe('Indeterminate');
    await world.during(rooms.wait());
    expect(runs).toEqual(['one', 'two']);
  });

  it('asks again after a reconnect that another node has made', async () => {
    const { cluster, moveKey, rooms, runs, world } = await start();
    await world.during(rooms.wait());
    world.network.sever('one:1');
    moveKey();
    await world.pass(100);
    await world.during(createAppClient(cluster.node('one:1')).rooms.wait());
    await world.during(rooms.wait());
    expect(runs).toEqual(['one', 'one', 'two']);
  });

  it('uses the last owner while the function fails or hangs, and ignores an overtaken answer', async () => {
    const { directory, moveKey, node, rooms, runs, world } = await start();
    await world.during(rooms.wait());
    const late = Promise.withResolvers<string>();
    for (const answer of [() => Promise.reject(new TypeError('fetch failed')), () => late.promise]) {
      directory.answer = answer;
      world.network.sever('one:1');
      await world.pass(100);
      await world.during(rooms.wait());
    }
    moveKey();
    world.network.sever('one:1');
    await world.pass(100);
    await world.during(rooms.wait());
    late.resolve('one:1');
    await world.pass(20);
    expect([runs, node.address]).toEqual([['one', 'one', 'one', 'two'], 'two:1']);
  });

  it('takes the answer of a function that is always slow', async () => {
    const { directory, rooms, world } = await start();
    directory.answer = () => new Promise((resolve) => world.clock.after(3_000, () => resolve('one:1')));
    expect(await world.during(rooms.wait())).toBe('done');
  });

  it.each([
    [
      () => Promise.reject(new DecoraftError('PermissionDenied', 'not yours')),
      'PermissionDenied',
      'not yours',
    ],
    [async () => undefined as never, 'InvalidArgument', "it returned undefined; return a server's address"],
    [
      () => Promise.reject(new TypeError('fetch failed')),
      'Unavailable',
      /rooms.wait: no owner .* 2000 ms.*fetch failed/,
    ],
    [async () => 'nobody:1', 'Unavailable', /nobody:1.*the method was not called/],
  ])('fails a call as not run if it finds no owner: %#', async (answer, code, message) => {
    const { directory, rooms, world } = await start();
    directory.answer = answer;
    const error = await world.during(
      rooms
        .with({ timeoutMs: 2_000 })
        .wait()
        .catch((thrown) => thrown),
    );
    expect(error).toMatchObject({ code, mayHaveHappened: false, message: expect.stringMatching(message) });
    await world.pass(1_000);
    const { askedCount } = directory;
    await world.pass(5_000);
    expect(directory.askedCount).toBe(askedCount);
  });

  it('stops waiting when the call is cancelled, or the connection is closed', async () => {
    const { cluster, directory, rooms, world } = await start();
    directory.answer = async () => 'nobody:1';
    const caller = new AbortController();
    const codes = [rooms.with({ signal: caller.signal }).wait(), rooms.wait()].map(getCode);
    await world.pass(300);
    caller.abort({ code: 'mine' });
    await world.during(cluster.close());
    const { askedCount } = directory;
    await world.pass(2_000);
    expect([await Promise.all(codes), directory.askedCount]).toEqual([['mine', 'Cancelled'], askedCount]);
  });
});

describe('ring.whileOwned', () => {
  const KEYS = Array.from({ length: 12 }, (_, at) => `room-${at}`);

  async function startRing() {
    const world = new VirtualCluster();
    onTestFinished(() => world.close());
    const address = world.address('a');
    await world.startNode('a', { peers: { a: address }, membership: true, auth });
    const freezer = createFreezer(world.network);
    const cluster = await world.connect({ token: 'backend', transport: freezer.transport }, [address]);
    const ring = await world.during(ShardRing.open(cluster, { group: 'shards', members: 'online' }));
    const join = async (id: string) => {
      const served = await serveRooms(world, `${id}:1`);
      const member = await world.during(Member.join(cluster, { id, address: `${id}:1`, groups: ['shards'] }));
      served.rooms.decide = (room) => ({ until: ring.whileOwned(room, member) });
      await world.pass(100);
      return { ...served, member };
    };
    return { world, address, freezer, ring, join, first: await join('first') };
  }

  it('aborts for the keys that move, before the listeners of the ring', async () => {
    const { first, join, ring } = await startRing();
    const signals = KEYS.map((key) => ring.whileOwned(key, first.member));
    let aborted: boolean[] = [];
    ring.onChange(() => (aborted = signals.map((signal) => signal.aborted)));
    await join('second');
    expect(aborted).toEqual(KEYS.map((key) => ring.ownerOf(key).owner === 'second'));
    const moved = aborted.indexOf(true);
    expect(signals[moved]!.reason).toMatchObject({ code: 'Unavailable', data: { isNotOwner: true } });
    expect(() => ring.whileOwned(KEYS[moved]!, first.member)).toThrow(/not the owner .* names second/);
    expect(() => ring.whileOwned('a', undefined)).toThrow('it has not joined');
    expect(() => ring.whileOwned('a', 'first' as never)).toThrow('takes the result of Member.join');
  });

  it('aborts with the lease, although the ring has not changed, and begins again with the next', async () => {
    const { first, freezer, ring, world } = await startRing();
    const signal = ring.whileOwned('a', first.member);
    freezer.freeze();
    await world.until('the lease has ended', () => !first.member.lease.isValid);
    expect([signal.aborted, ring.ownerOf('a').owner]).toEqual([true, 'first']);
    expect(() => ring.whileOwned('a', first.member)).toThrow('the lease of first has ended');
    freezer.thaw();
    await world.until('the lease is back', () => first.member.lease.isValid);
    await world.pass(500);
    const next = ring.whileOwned('a', first.member);
    expect(next.aborted).toBe(false);
    void first.member.close();
    expect(next.aborted).toBe(true);
  });

  it('aborts when the ring is closed', async () => {
    const { first, ring, world } = await startRing();
    const signal = ring.whileOwned('a', first.member);
    await world.during(ring.close());
    expect(signal.aborted).toBe(true);
    expect(() => ring.whileOwned('a', first.member)).toThrow('its ring is closed');
  });

  it('lets a page without a ring follow its documents when a server joins, and when one stops', async () => {
    const { address, first, join, ring, world } = await startRing();
    const page = await world.connect({ token: 'ada' }, [address]);
    const gaps = KEYS.map(() => 0);
    const causes = new Set<string>();
    for (const [at, key] of KEYS.entries()) {
      const { rooms } = createAppClient(page.node(async () => ring.node(key).address));
      (await world.during(rooms.onGuarded(key, () => undefined))).onGap(
        ({ message }) => (gaps[at]!++, causes.add(message)),
      );
    }
    const second = await join('second');
    await world.pass(600);
    const moved = KEYS.map((key) => Number(ring.ownerOf(key).owner === 'second'));
    expect([gaps, second.countStreams()]).toEqual([moved, moved.filter(Boolean).length]);
    expect([...causes]).toEqual([expect.stringContaining('because the key has moved')]);
    await world.during(first.member.close());
    await world.during(first.server.close());
    await world.pass(1_100);
    expect([gaps, second.countStreams()]).toEqual([KEYS.map(() => 1), KEYS.length]);
  });

  it('lets a call of ring.node wait for the successor of a lost server', async () => {
    const { first, join, ring, world } = await startRing();
    await join('second');
    const key = KEYS.find((other) => ring.ownerOf(other).owner === 'first')!;
    await world.during(first.server.close());
    const call = createAppClient(ring.node(key)).rooms.wait();
    await world.pass(1_000);
    await world.during(first.member.close());
    expect(await world.during(call)).toBe('done');
  });
});
