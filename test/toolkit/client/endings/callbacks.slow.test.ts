import { type ConnectOptions, DecoraftError, type Interceptor } from 'decoraft/client';
import { expect, it, vi } from 'vitest';
import { NotesClient } from '../generated/notes.client.js';
import { World } from './world.js';

async function start(options?: ConnectOptions) {
  const world = await World.start();
  const own = await world.connect(options);
  const received: string[] = [];
  const stop = await world.run(new NotesClient(own, 'notes').onAdded((text) => received.push(text)));
  const add = async (text: string): Promise<void> => {
    await world.pass(2_000);
    await world.run(new NotesClient(world.other, 'notes').add(text));
    await world.pass(100);
  };
  return { world, own, stop, received, add };
}

it('a callback reports a gap once, before the next event, and a query from there misses nothing', async () => {
  const { add, received, stop, world } = await start();
  const statuses: string[] = [];
  stop.onStatusChanged(({ kind }) => statuses.push(kind));
  stop.onGap(({ code }) => {
    received.push(`gap: ${code}`);
    return new NotesClient(world.other, 'notes').add('during the listener');
  });
  await add('before');
  await world.expire({ after: () => add('missed') });
  await add('after');
  expect(received).toEqual(['before', 'gap: SessionExpired', 'during the listener', 'after']);
  expect([statuses.slice(-2), world.warnings]).toEqual([['resuming', 'live'], []]);
});

it('a callback receives the events of one message in one turn, so that no reply overtakes them', async () => {
  const { own, world } = await start();
  const order: string[] = [];
  await world.run(
    new NotesClient(own, 'notes').onAdded((text) => {
      order.push(text);
      if (text === 'a') queueMicrotask(() => order.push('next turn'));
    }),
  );
  const notes = new NotesClient(world.other, 'notes');
  await world.whileOffline(() => world.run(Promise.all(['a', 'b', 'c'].map((text) => notes.add(text)))));
  await world.pass(2_000);
  expect(order).toEqual(['a', 'b', 'c', 'next turn']);
});

it('unsubscribing succeeds if the session expires meanwhile, which removes the subscription too', async () => {
  const { own, stop, world } = await start();
  const events = new NotesClient(own, 'notes').onAdded();
  await world.run(events.ready);
  let closing: Promise<unknown> | undefined;
  await world.expire({ after: async () => void (closing = Promise.allSettled([stop(), events.close()])) });
  expect(await world.run(closing!)).toEqual([{ status: 'fulfilled' }, { status: 'fulfilled' }]);
});

it('a gap without a listener is printed', async () => {
  const print = vi.spyOn(console, 'warn').mockImplementation(() => undefined);
  const { add, received, world } = await start({ logger: undefined as never });
  await world.expire();
  await add('after');
  const printed = print.mock.calls.map((args) => args.at(-1));
  print.mockRestore();
  expect([received, printed]).toEqual([
    ['after'],
    [expect.stringMatching(/^notes.onAdded: .* missed.*onGap/)],
  ]);
});

it('a callback waits for its user, but ends with a warning when another user logs in', async () => {
  const { add, received, stop, world } = await start();
  stop.onGap(() => undefined);
  await world.changeUser(undefined);
  await add('while logged out');
  await world.changeUser('ada');
  await add('for ada');
  await world.changeUser(undefined);
  await world.changeUser('bob');
  await add('for bob');
  expect(received).toEqual(['for ada']);
  expect(world.warnings).toEqual([
    expect.stringContaining('notes.onAdded: the callback receives no more events'),
  ]);
});

it('a callback that is stopped while it is lost does not return', async () => {
  const { add, received, stop, world } = await start();
  await world.changeUser(undefined);
  await world.run(stop());
  await world.changeUser('ada');
  await add('later');
  expect([received, await stop.ended, world.warnings]).toEqual([[], undefined, []]);
});

it('drain() does not wait for a callback that is being restored', async () => {
  let subscriptionCount = 0;
  const loseNetwork: Interceptor = (next) => (request) => {
    if (++subscriptionCount === 2) void world.whileOffline(() => new Promise(() => undefined));
    return next(request);
  };
  const { own, stop, world } = await start({ interceptors: [loseNetwork] });
  await world.expire();
  await world.cluster.until('the callback subscribes again', () => subscriptionCount === 2);
  await world.run(own.drain());
  expect(await stop.ended).toBeUndefined();
});

it('a registration that keeps failing causes one warning, and still returns', async () => {
  const { own, world } = await start();
  let failureCount = 0;
  let isRestored = false;
  const restore = async (): Promise<void> => {
    if (failureCount++ < 12) throw new DecoraftError('Overloaded', 'full');
    isRestored = true;
  };
  own.declare({ what: 'the flag', restore, onEnd: () => undefined }).restore();
  await world.cluster.until('it is restored', () => isRestored);
  expect(world.warnings).toEqual(['the flag is not registered; retrying: Overloaded: full']);
});

it('the errors of a callback are logged, and do not interrupt its events', async () => {
  const logged: unknown[] = [];
  const { add, own, world } = await start({
    logger: { log: (_level, _message, fields) => logged.push(fields?.['reason']) },
  });
  const listener = (text: string): unknown => {
    if (text === 'thrown') throw new Error(text);
    return Promise.reject(new Error(text));
  };
  await world.run(new NotesClient(own, 'notes').onAdded(listener));
  for (const text of ['thrown', 'rejected']) await add(text);
  expect(logged).toEqual(['thrown', 'rejected']);
});
