import { noopLogger } from 'decoraft/internal/base';
import { createSecret, createToken, entities, type NodeOptions, startNode } from 'decoraft/server';
import { afterEach, expect, it } from 'vitest';
import { closeAll, later } from '../../support/later.js';
import { freePeers } from '../../support/node-process.js';
import { Gateway, Hall, Purchase, Script } from '../workflows/generated/operations.js';

const POLL = { timeout: 30_000 };
const ORDER = { event: 'main', seat: 'A1', card: 'visa' };
const WAIT = { instructions: [['receive', 1e9]] };

afterEach(closeAll);

async function start(options: Partial<NodeOptions> = {}) {
  const [secret, gateway] = [createSecret(), new Gateway()];
  const node = later(
    await startNode({
      id: 'a',
      dataDir: ':memory:',
      peers: await freePeers(['a']),
      logger: noopLogger,
      http: true,
      secret,
      machines: { halls: entities(Hall), purchases: entities(Purchase), scripts: entities(Script) },
      services: { gateway },
      roles: { 'purchases.start': ['buyer'], 'purchases.status': ['buyer'] },
      ...options,
    }),
  );
  const signIn = async (id: string, ...roles: string[]) => {
    const authorization = `Bearer ${await createToken({ secret, id, roles })}`;
    return async (path: string, body?: object, signal: AbortSignal | null = null): Promise<unknown> => {
      const headers = { authorization, 'content-type': 'application/json' };
      const init = { headers, signal, ...(body && { method: 'POST', body: JSON.stringify(body) }) };
      return (await fetch(`http://${node.address}/api/${path}`, init)).json();
    };
  };
  return { node, gateway, signIn, ada: await signIn('ada', 'buyer') };
}

it('run and result respond with the result, or with the error as a problem', async () => {
  const { ada, gateway } = await start();
  expect(await ada('purchases/1/result')).toMatchObject({ status: 404 });
  expect(await ada('purchases/1/run', ORDER)).toBe(40);
  expect(await ada('purchases/1/run', ORDER)).toBe(40);
  expect(await ada('purchases/1/result')).toBe(40);
  expect(gateway.attempts).toMatchObject([{ user: 'ada' }]);

  const unpaid = { ...ORDER, seat: 'A2', card: 'empty' };
  const declined = { status: 409, data: { code: 'declined', data: { reason: 'no funds' } } };
  expect(await ada('purchases/1/run', unpaid)).toMatchObject({ status: 409, data: { code: 'run-exists' } });
  expect(await ada('purchases/2/run', unpaid)).toMatchObject(declined);
  expect(await ada('purchases/2/result')).toMatchObject(declined);
  expect(await ada('purchases/3/run', { ...ORDER, seat: 1 })).toMatchObject({ status: 400 });
  expect(await ada('purchases/3/run')).toMatchObject({ status: 405 });

  await ada('scripts/1/start', WAIT);
  const cancelled = await Promise.all([ada('scripts/1/result'), ada('scripts/1/cancel', {})]);
  expect(cancelled).toMatchObject([{ status: 499, code: 'Cancelled' }, true]);
});

it('both need the roles and the access of start and status', async () => {
  const { ada, signIn } = await start({
    authorize: ({ id }, { method }) => id !== 'blind' || method === 'start',
  });
  await ada('purchases/1/run', ORDER);
  const refused = { status: 403, mayHaveHappened: false };
  for (const [id, other] of [
    [1, await signIn('eve', 'buyer')],
    [2, await signIn('ada')],
  ] as const) {
    expect(await other(`purchases/${id}/run`, ORDER)).toMatchObject(refused);
    expect(await other(`purchases/${id}/result`)).toMatchObject(refused);
  }
  const blind = await signIn('blind', 'buyer');
  expect(await blind('purchases/2/run', ORDER)).toMatchObject({ status: 403, mayHaveHappened: true });
});

it('a request counts towards the quotas until it disconnects, and the run continues', async () => {
  const { ada, signIn } = await start({ quotas: ({ id }) => (id === 'ada' ? { calls: 4 } : undefined) });
  const bob = await signIn('bob');
  const leaving = new AbortController();
  const staying = ada('scripts/1/run', WAIT);
  await expect.poll(() => bob('scripts/1/status'), POLL).toMatchObject({ state: 'running' });
  const others = Array.from({ length: 4 }, () => ada('scripts/1/result', undefined, leaving.signal));
  expect(await Promise.race(others)).toMatchObject({ status: 429 });
  leaving.abort();
  await expect.poll(() => ada('scripts/1/note', { text: 'hello' }), POLL).toBe('hello');
  expect(await staying).toEqual(['hello']);
});

it('only an operator pauses and terminates a run, and a request waits through the pause', async () => {
  const { ada, signIn } = await start();
  const admin = await signIn('root', 'decoraft:admin');
  await ada('scripts/1/start', WAIT);
  expect(await ada('scripts/1/args')).toEqual(WAIT.instructions);
  expect(await ada('scripts/1/manage', { action: 'pause' })).toMatchObject({ status: 403 });
  expect(await ada('scripts/1/terminate', {})).toMatchObject({ status: 403 });
  expect(await admin('scripts/1/$advance', {})).toMatchObject({ status: 404 });
  await admin('scripts/1/manage', { action: 'pause' });
  const waiting = ada('scripts/1/result');
  expect(await ada('scripts/1/status')).toMatchObject({ state: 'paused', reason: expect.any(String) });
  expect(await admin('scripts/1/terminate', {})).toBe(true);
  expect(await waiting).toMatchObject({ status: 499, code: 'Cancelled' });
  expect(await ada('scripts/1/status')).toMatchObject({ state: 'terminated' });
});

it('a node that stops ends the wait', async () => {
  const { ada, node } = await start();
  const waiting = ada('scripts/1/run', WAIT);
  await expect.poll(() => ada('scripts/1/status'), POLL).toMatchObject({ state: 'running' });
  await node.close();
  expect(await waiting).toMatchObject({ status: 504, code: 'Indeterminate' });
});

it('a node that stops finishes the method of a step', async () => {
  const { ada, gateway, node } = await start();
  await ada('purchases/1/start', { ...ORDER, card: 'silent' });
  await expect.poll(() => gateway.attempts.length, POLL).toBe(1);
  const closing = node.close();
  expect(await ada('purchases/1/status')).toMatchObject({ status: 503 });
  expect(gateway.attempts[0]!.signal.aborted).toBe(false);
  gateway.respond('receipt');
  await closing;
  expect(gateway.attempts[0]!.signal.aborted).toBe(false);
});

it('the document has both with the type of the result, and no member with $', async () => {
  const admin = await (await start()).signIn('root', 'decoraft:admin');
  const { paths } = (await admin('openapi.json')) as { paths: object };
  const base = '/api/purchases/{entity}/';
  expect(Object.keys(paths).filter((path) => path.startsWith(base))).toEqual(
    ['start', 'status', 'args', 'cancel', 'terminate', 'manage', 'resolveStep', 'run', 'result'].map(
      (name) => base + name,
    ),
  );
  const content = { 'application/json': { schema: { type: 'number', format: 'double' } } };
  expect(paths).toHaveProperty([`${base}run`, 'post', 'responses', 200, 'content'], content);
  expect(paths).toHaveProperty([`${base}result`, 'get', 'responses', 200, 'content'], content);
});
