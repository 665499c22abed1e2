import {
  Cache,
  Cron,
  type Flight,
  IdempotencyKeys,
  LeaderElection,
  Queue,
  RateLimiter,
  StaleReceipt,
} from '@decoraft/collections/client';
import { noopLogger } from 'decoraft/internal/base';
import { describe, expect, it } from 'vitest';
import { BillClient } from '../../features/erasure/generated/bill.client.js';
import { catchError, startSite } from './site.js';

const QUIET = { logger: { ...noopLogger } };

/** Work that runs until the test finishes it. */
function createWork() {
  const { promise, resolve: finish } = Promise.withResolvers<string>();
  const signals: AbortSignal[] = [];
  const run = ({ signal }: Pick<Flight, 'signal'>): Promise<string> => {
    signals.push(signal);
    return promise;
  };
  return { run, finish, signals, hasStarted: () => signals.length > 0 };
}

describe('in a new cluster', () => {
  it('an old delivery cannot acknowledge the item with the same receipt', async () => {
    const { cluster, connectAs, page, recreate, resets } = await startSite();
    const deliver = async (queue: Queue) => {
      await cluster.during(queue.enqueue('letter'));
      return (await cluster.during(queue.receive()))[0]!;
    };
    const old = await deliver(new Queue(page, 'queues', 'mail'));
    await recreate();
    const current = await deliver(new Queue(await connectAs('bob'), 'queues', 'mail'));
    await cluster.until('the reset', () => resets.length > 0);
    expect(old.receipt).toBe(current.receipt);
    expect(await cluster.during(catchError(old.acknowledge()))).toBeInstanceOf(StaleReceipt);
    await cluster.during(current.acknowledge());
  });

  it('an old claim cannot complete the claim with the same token', async () => {
    const { cluster, connectAs, page, recreate, resets } = await startSite();
    const [old, current] = [createWork(), createWork()];
    const failing = catchError(new IdempotencyKeys(page, 'store').run('order', old.run));
    await cluster.until('the old work', old.hasStarted);
    await recreate();
    const keys = new IdempotencyKeys(await connectAs('bob'), 'store');
    const running = keys.run('order', current.run);
    await cluster.until('the new work', () => current.hasStarted() && resets.length > 0);
    old.finish('old');
    expect(await cluster.during(failing)).toMatchObject({ code: 'Indeterminate' });
    current.finish('new');
    await cluster.during(running);
    expect(await cluster.during(keys.run('order', () => 'third'))).toBe('new');
  });

  it('the end of an old cron run is not sent', async () => {
    const { cluster, link, page, recreate, resets } = await startSite('opaque', QUIET);
    const cron = new Cron(page, 'cron');
    const work = createWork();
    const task = cron.schedule('yearly-report', '0 0 1 1 *', work.run);
    await cluster.during(task.ready.then(() => cron.trigger('yearly-report')));
    await cluster.until('the run', work.hasStarted);
    await recreate();
    await cluster.until('the reset', () => resets.length > 0);
    link.sentText = '';
    work.finish('done');
    await cluster.during(task.stop());
    expect(link.sentText).not.toContain('yearly-report');
  });

  it('an interrupted write to a cache is not repeated', async () => {
    const { cluster, link, page, recreate } = await startSite();
    const cache = new Cache(page, 'store');
    await cluster.during(cache.set('tea', 1));
    link.cut({ staysDown: true });
    const setting = catchError(cache.set('tea', 2));
    await recreate();
    link.isUp = true;
    expect(await cluster.during(setting)).toMatchObject({ data: { reset: 'clusterChanged' } });
    expect(await cluster.during(cache.get('tea'))).toBeUndefined();
  });

  it('a wait does not return the result of another run with the same ID', async () => {
    const { cluster, connectAs, link, page, recreate } = await startSite();
    const waiting = catchError(BillClient.entities(page, 'bills').get('1').run('slow', []));
    await cluster.pass(500);
    link.cut({ staysDown: true });
    await recreate();
    const bills = BillClient.entities(await connectAs('bob'), 'bills');
    await cluster.during(bills.get('1').run('visa', []));
    link.isUp = true;
    expect(await cluster.during(waiting)).toMatchObject({
      data: { reset: 'clusterChanged' },
      mayHaveHappened: true,
    });
  });
});

describe('with another user', () => {
  it.each(['during', 'after'])('a job or leader sends nothing %s refreshToken()', async (when) => {
    const { cluster, link, page, setUser } = await startSite('opaque', QUIET);
    const queue = new Queue(page, 'queues', 'mail');
    const leader = await cluster.during(new LeaderElection(page, 'elections', 'chair').campaign());
    await cluster.during(queue.enqueue('letter', { keepResult: true }));
    const work = createWork();
    const working = catchError(queue.consume(work.run));
    await cluster.until('the job', work.hasStarted);
    setUser('bob');
    const refreshing = page.refreshToken();
    if (when === 'after') await cluster.during(refreshing);
    work.finish('secret of Ada');
    await cluster.during(catchError(leader.proclaim('secret of Ada')));
    await cluster.pass(500);
    expect(link.sentText).not.toContain('secret of Ada');
    expect(await cluster.during(working)).toMatchObject({ data: { reset: 'userChanged' } });
  });

  it('a cache neither shares nor stores the load of the former user', async () => {
    const { cluster, link, page, setUser } = await startSite();
    const cache = new Cache<string>(page, 'store');
    const work = createWork();
    const former = catchError(cache.getOrLoad('me', work.run));
    await cluster.until('the load', work.hasStarted);
    setUser('bob');
    void page.refreshToken();
    let loaded: string | undefined;
    void cache.getOrLoad('me', () => 'Bob').then((value) => (loaded = value));
    await cluster.pass(500);
    expect(work.signals[0]!.aborted).toBe(true);
    work.finish('secret of Ada');
    expect(await cluster.during(former)).toMatchObject({ data: { reset: 'userChanged' } });
    // Bob polls in real time until Ada's lease has ended.
    await cluster.pass(31_000, 100);
    await expect.poll(() => cluster.pass(100).then(() => loaded)).toBe('Bob');
    expect(link.sentText).not.toContain('secret of Ada');
  });
});

it('a pin outlasts a logout of its user', async () => {
  const { cluster, notes, page, resets, setUser } = await startSite();
  const pin = page.pin();
  for (const user of [undefined, 'ada']) {
    setUser(user);
    await cluster.during(page.refreshToken());
  }
  await cluster.during(pin.run(() => notes.add('back')));
  expect(resets).toEqual(['loggedOut', 'loggedIn']);
});

it('collections that cannot act as a user refuse actAs', async () => {
  const { page } = await startSite();
  const options = { actAs: { id: 'eve' }, ttlMs: 1, limit: 1, windowMs: 1 };
  expect(() => new Cache(page, 'store', options)).toThrow('remove the option actAs');
  expect(() => new IdempotencyKeys(page, 'store', options)).toThrow('remove the option actAs');
  expect(() => new RateLimiter(page, 'limits', 'logins', options)).toThrow('remove the option actAs');
});
