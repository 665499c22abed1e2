import { entities } from 'decoraft/server';
import { expect, expectTypeOf, it, onTestFinished } from 'vitest';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { Gateway, Hall, Purchase, Script } from './generated/operations.js';
import { isPurchaseError, PurchaseClient } from './generated/purchase.client.js';
import { ScriptClient } from './generated/script.client.js';

async function startShop() {
  const gateway = new Gateway();
  const machines = () => ({
    halls: entities(Hall),
    purchases: entities(Purchase),
    scripts: entities(Script),
  });
  const cluster = new VirtualCluster({}, { machines });
  onTestFinished(() => cluster.close());
  for (const id of 'abc') await cluster.startNode(id, { services: { gateway } });
  return { cluster, gateway, purchases: PurchaseClient.entities(await cluster.connect(), 'purchases') };
}

it('a client receives the result or the typed error, and another finds them again', async () => {
  const { cluster, purchases } = await startShop();
  const { run } = purchases.get('1');
  expectTypeOf(run).toEqualTypeOf<(event: string, seat: string, card: string) => Promise<number>>();
  expect(await cluster.during(run('main', 'A1', 'visa'))).toBe(40);
  const error = await cluster
    .during(purchases.get('2').run('main', 'A2', 'empty'))
    .catch((thrown: unknown) => thrown);
  expect(isPurchaseError(error, 'run') && [error.data.code, error.plainMessage]).toEqual([
    'declined',
    'the card was declined',
  ]);

  const reloaded = PurchaseClient.entities(await cluster.connect(), 'purchases');
  expect(await cluster.during(reloaded.get('1').result())).toBe(40);
  await expect(cluster.during(reloaded.get('3').result())).rejects.toMatchObject({ code: 'NotFound' });
});

it('the next leader repeats a call with its key, and the client keeps waiting', async () => {
  const { cluster, gateway, purchases } = await startShop();
  const result = purchases.get('1').run('main', 'A1', 'silent');
  const first = await cluster.until('the call has begun', () => gateway.attempts[0]);
  gateway.isRepaired = true;
  await cluster.stopNode(await cluster.leader());
  expect(await cluster.during(result)).toBe(40);
  expect([first.signal.aborted, gateway.attempts.map(({ key }) => key)]).toEqual([
    true,
    [first.key, first.key],
  ]);
});

it('a call that needs 32 s completes its step, and aborts the second attempt', async () => {
  const { cluster, gateway, purchases } = await startShop();
  await cluster.during(purchases.get('1').start('main', 'A1', 'silent'));
  await cluster.until('the call has begun', () => gateway.attempts[0]);
  const respondToFirst = gateway.respond;
  await cluster.pass(32_000);
  respondToFirst('paid');
  expect(await cluster.during(purchases.get('1').result())).toBe(40);
  expect(gateway.attempts.map(({ signal }) => signal.aborted)).toEqual([true, true]);
});

it('a restart of all nodes repeats no finished call', async () => {
  const { cluster, gateway, purchases } = await startShop();
  await cluster.during(purchases.get('1').run('main', 'A1', 'visa'));
  await cluster.closeNode('a', 'b', 'c');
  for (const id of 'abc') await cluster.startNode(id, { services: { gateway } });
  await cluster.during(purchases.get('2').run('main', 'A2', 'amex'));
  expect(gateway.attempts.map(({ card }) => card)).toEqual(['visa', 'amex']);
});

it('a signal of the caller ends the wait, and cancel ends the run', async () => {
  const { cluster } = await startShop();
  const run = ScriptClient.entities(await cluster.connect(), 'scripts').get('1');
  await cluster.during(run.start(['sleep', 1e9]));
  await expect(run.with({ signal: AbortSignal.abort() }).result()).rejects.toMatchObject({
    code: 'Indeterminate',
  });
  await expect(cluster.during(Promise.all([run.result(), run.cancel()]))).rejects.toMatchObject({
    code: 'Cancelled',
  });
});

it('only the leader logs paused runs, and at most ten at a time', async () => {
  const lines: unknown[][] = [];
  const logger = { log: (...line: unknown[]) => void lines.push(line) };
  const cluster = new VirtualCluster({}, { logger, machines: () => ({ scripts: entities(Script) }) });
  onTestFinished(() => cluster.close());
  for (const id of 'abc') await cluster.startNode(id, { services: { gateway: new Gateway() } });
  const scripts = ScriptClient.entities(await cluster.connect(), 'scripts');
  for (let id = 0; id < 15; id++)
    await cluster.during(scripts.get(`${id}`).start(['sleep', 1], ['sell', 'main']));
  await cluster.pass(1_000);
  expect(lines.filter(([, message]) => String(message).includes('has paused'))).toEqual(
    Array.from({ length: 10 }, (_, id) => [
      'warn',
      expect.stringMatching(/halls.*decoraft work runs list scripts --state paused/),
      expect.objectContaining({ key: `${id}` }),
    ]),
  );
});
