import { ReplicatedMapClient } from '@decoraft/collections/client';
import { describe, expect, it } from 'vitest';
import { World } from './world.js';

const EPHEMERAL = { ephemeral: true };

/** Ada has listed her server under the key `api`. */
async function start(options: { readonly ttlMs?: number } = {}) {
  const world = await World.start();
  const own = new ReplicatedMapClient<unknown>(await world.connect(), 'map');
  const others = () => new ReplicatedMapClient<unknown>(world.other, 'map');
  await world.run(own.set('api', 'ada', { ...EPHEMERAL, ...options }));
  /** Reads an entry, after Ada's client has had the time to restore it. */
  const read = async (key = 'api') => {
    await world.pass(2_000);
    return world.run(others().get(key));
  };
  return { world, own, others, read };
}

const reportOf = (reason: string) => [
  expect.stringMatching(`^ephemeral entry api of map has ended.*${reason}`),
];

describe('an ephemeral entry returns', () => {
  it('in each new session, with the value that it was set to', async () => {
    const { own, read, world } = await start();
    const value = { port: 1 };
    await world.run(own.set('api', value, EPHEMERAL));
    value.port = 2;
    for (let outage = 0; outage < 2; outage++) {
      await world.expire({ after: async () => expect(await read()).toBeUndefined() });
      expect(await read()).toEqual({ port: 1 });
    }
    expect(world.warnings).toEqual([]);
  });

  it('although the signal of the call that has set it has aborted since', async () => {
    const { others, own, read, world } = await start();
    const request = new AbortController();
    await world.run(own.with({ signal: request.signal }).set('api', 'grace', EPHEMERAL));
    request.abort();
    await world.expire();
    expect([await read(), world.warnings]).toEqual(['grace', []]);
    await world.run(others().delete('api'));
    await read();
    expect(world.warnings).toEqual(reportOf('another client has deleted it'));
  });

  it('in a cluster that was created again', async () => {
    const { read, world } = await start();
    await world.recreate();
    expect(await read()).toBe('ada');
    await world.expire();
    expect([await read(), world.warnings]).toEqual(['ada', []]);
  });

  it('when its user is back', async () => {
    const { read, world } = await start();
    await world.changeUser(undefined);
    expect(await read()).toBeUndefined();
    await world.changeUser('ada');
    expect(await read()).toBe('ada');
  });

  it('with the rest of its time to live', async () => {
    const { others, read, world } = await start({ ttlMs: 12_000 });
    const before = await world.run(others().getEntry('api'));
    await world.expire();
    await read();
    expect((await world.run(others().getEntry('api')))?.expiresAtMs).toBe(before?.expiresAtMs);
    await world.pass(4_000);
    await world.expire();
    expect([await read(), world.warnings]).toEqual([undefined, []]);
  });

  it('if its own client has failed to delete it', async () => {
    const { own, read, world } = await start();
    await expect(own.with({ signal: AbortSignal.abort() }).clear()).rejects.toThrow('abort');
    await world.expire();
    expect([await read(), world.warnings]).toEqual(['ada', []]);
  });

  it('with thousands of others', { tags: 'long' }, async () => {
    const { others, own, world } = await start();
    await world.run(Promise.all(Array.from({ length: 5_000 }, (_, at) => own.set(`${at}`, at, EPHEMERAL))));
    await world.expire();
    await world.pass(3_000);
    expect([await world.run(others().size()), world.warnings]).toEqual([5_001, []]);
  });
});

describe('an ephemeral entry reports its end, and does not return,', () => {
  it('if another client deletes it while its own is offline', async () => {
    const { others, read, world } = await start();
    await world.expire({ before: () => others().delete('api') });
    expect([await read(), world.warnings]).toEqual([undefined, reportOf('was removed')]);
  });

  it('if its key was taken after its session had ended', async () => {
    const { others, read, world } = await start();
    await world.expire({ after: () => others().set('api', 'carol') });
    expect([await read(), world.warnings]).toEqual(['carol', reportOf('key is taken')]);
  });

  it('if its key is taken in a new cluster, by an entry with the same ID', async () => {
    const { others, read, world } = await start();
    await world.recreate(() => others().set('api', 'carol', EPHEMERAL));
    expect([await read(), world.warnings]).toEqual(['carol', reportOf('key is taken')]);
  });

  it.each([
    ['deleted', (map: ReplicatedMapClient<unknown>) => map.delete('api')],
    ['deleted', (map: ReplicatedMapClient<unknown>) => map.clear()],
    ['replaced', (map: ReplicatedMapClient<unknown>) => map.set('api', 'carol')],
  ])('if another client has %s it, even in a new cluster', async (reason, change) => {
    const { others, read, world } = await start();
    await world.run(change(others()));
    await read();
    expect(world.warnings).toEqual(reportOf(`another client has ${reason} it`));
    await world.recreate();
    expect(await read()).toBeUndefined();
  });

  it('if another client replaces it before its own has subscribed to the ends', async () => {
    const world = await World.start();
    const own = new ReplicatedMapClient(await world.connect(), 'map');
    const others = new ReplicatedMapClient(world.other, 'map');
    // Ada loses her network in the turn of the reply, so her request to subscribe only arrives later.
    const replace = () => world.whileOffline(() => others.set('api', 'carol'));
    await world.run(own.set('api', 'ada', EPHEMERAL).then(replace));
    await world.pass(2_000);
    expect(await world.run(own.get('api'))).toBe('carol');
    expect(world.warnings).toEqual(reportOf('it was deleted or replaced'));
  });

  it('if more entries end at once than a subscription holds', async () => {
    const world = await World.start({ limits: { pendingEvents: 100 } });
    const own = new ReplicatedMapClient(await world.connect(), 'map');
    const others = new ReplicatedMapClient(world.other, 'map');
    const ended: string[] = [];
    own.onEphemeralEnded((key) => ended.push(key));
    const keys = Array.from({ length: 700 }, (_, at) => `${at}`);
    await world.run(Promise.all([...keys, 'last', 'kept'].map((key) => own.set(key, 1, EPHEMERAL))));
    await world.pass(500);
    await world.whileOffline(() => world.run(Promise.all(keys.map((key) => others.delete(key)))));
    await world.pass(3_000);
    await world.run(others.delete('last'));
    await world.pass(500);
    expect([ended.toSorted(), world.warnings]).toEqual([[...keys, 'last'].toSorted(), []]);
  });

  it('if it has a time to live, and the cluster has changed', async () => {
    const { read, world } = await start({ ttlMs: 60_000 });
    await world.recreate();
    expect([await read(), world.warnings]).toEqual([undefined, reportOf('time to live')]);
  });

  it('if it was set with a condition', async () => {
    const { own, read, world } = await start();
    expect(await world.run(own.compareAndSet('api', 'ada', 'claimed', EPHEMERAL))).toBe(true);
    await world.expire();
    expect([await read(), world.warnings]).toEqual([undefined, reportOf('with a condition')]);
  });

  it('if another user logs in after a logout', async () => {
    const { own, read, world } = await start();
    const ends: unknown[] = [];
    own.onEphemeralEnded((key, { data }) => ends.push([key, data]));
    await world.changeUser(undefined);
    await world.changeUser('bob');
    expect([await read(), ends, world.warnings]).toEqual([
      undefined,
      [['api', { reset: 'userChanged' }]],
      [],
    ]);
  });
});

it('an ephemeral entry that its own client has deleted or replaced ends without a warning', async () => {
  const { own, read, world } = await start();
  const pipelined = [own.set('brief', 1, EPHEMERAL), own.delete('brief')];
  await world.run(Promise.all([...pipelined, own.set('kept', 1, EPHEMERAL), own.set('kept', 2)]));
  const remove = (): Promise<unknown> => own.delete('api').catch(() => own.delete('api'));
  await world.expire({ after: async () => void remove() });
  expect([await read(), await read('brief'), await read('kept')]).toEqual([undefined, undefined, 2]);
  expect(world.warnings).toEqual([]);
});

it('an ephemeral entry is refused for a user of actAs, whose session is brief', async () => {
  const { own } = await start();
  await expect(own.with({ actAs: { id: 'dan' } }).set('api', 1, EPHEMERAL)).rejects.toThrow(
    'remove the option actAs',
  );
});
