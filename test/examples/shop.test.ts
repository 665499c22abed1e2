import { Secret } from 'decoraft';
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { readFileSync } from 'node:fs';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { HOLD_MS } from '../../examples/shop/src/catalog.js';
import {
  Cart,
  Checkout,
  Lobby,
  Order,
  Payments,
  Show,
} from '../../examples/shop/src/generated/operations.js';
import { FakeProvider } from '../../examples/shop/src/payment-server.js';

const OPERATOR = { id: 'root', roles: ['decoraft:admin'] };
const ADA = { id: 'ada', roles: [] };
const EVE = { id: 'eve', roles: [] };
const SEATS = ['A1', 'G2'];
const DENIED = 'PermissionDenied';

afterEach(() => void vi.unstubAllGlobals());

describe('a hold', () => {
  it('expires, and leaves the cart', () => {
    const { cart, checkouts, show } = createShop();
    checkouts.$advance(HOLD_MS - 1);
    expect(cart.list().map(({ seat }) => seat)).toEqual(SEATS);
    show.release('A1');
    show.hold('A1');
    checkouts.$advance(1);
    expect([show.seats().held, cart.list()]).toMatchObject([['A1'], [{ seat: 'A1' }]]);
  });

  it('needs a seat of the catalog, and a buyer with fewer than six', () => {
    const { checkouts, show } = createShop();
    expect(() => checkouts.$receivers.shows.get('other').hold('A1')).toThrow(DENIED);
    expect(() => show.hold('A01')).toThrow('does not exist');
    for (const number of '1234') show.hold(`B${number}`);
    expect(() => show.hold('B5')).toThrow('6 seats');
  });
});

describe('a checkout', () => {
  it('has at most 25 lines', () => {
    const text = readFileSync(
      new URL('../../examples/shop/src/checkout.machine.ts', import.meta.url),
      'utf8',
    );
    expect(text.trimEnd().split('\n').length).toBeLessThanOrEqual(25);
  });

  it('charges the price of its seats, and sells them', async () => {
    const { buy, cart, listOrders, provider, show } = createShop();
    expect(await buy('1')).toMatchObject({ state: 'completed' });
    expect([...provider.requests.values()]).toMatchObject([{ cents: 9440 }]);
    expect(listOrders()).toMatchObject([{ seats: SEATS, cents: 9440, status: 'paid' }]);
    expect([show.seats(), cart.list()]).toEqual([{ held: [], sold: SEATS }, []]);
    expect(() => show.hold('A1')).toThrow('A1 is taken');
  });

  it.each([409, 429, 500])('keeps its seats and its idempotency key after the status %i', async (status) => {
    const { buy, checkouts, provider, show } = createShop(status);
    await buy('1');
    checkouts.get('1').cancel();
    expect(() => show.release('A1')).toThrow('in progress');
    expect(await buy('2')).toMatchObject(failed('in progress'));
    await checkouts.$advanceAsync(2 * HOLD_MS);
    expect(show.seats().held).toEqual(SEATS);
    provider.status = 204;
    await checkouts.$advanceAsync(60_000);
    expect([show.seats().sold, provider.requests.size]).toEqual([SEATS, 1]);
  });

  it('does not extend a hold with declined cards', async () => {
    const { buy, checkouts, listOrders, provider, show } = createShop(402);
    expect(await buy('1')).toMatchObject(failed('declined'));
    provider.status = 503;
    await buy('3', ['A1']);
    await checkouts.$advanceAsync(HOLD_MS);
    expect(show.seats().held).toEqual(['A1']);
    provider.status = 402;
    await checkouts.$advanceAsync(60_000);
    expect(show.seats()).toEqual({ held: [], sold: [] });
    expect(listOrders().map(({ status }) => status)).toEqual(['declined', 'declined']);
  });

  it('keeps the seats of a charge whose outcome is unknown, until an operator records it', async () => {
    const { buy, checkouts, listOrders, show } = createShop(503);
    await buy('1');
    await checkouts.$advanceAsync(HOLD_MS);
    expect([show.seats().held, listOrders()]).toMatchObject([SEATS, [{ status: 'pending' }]]);
    checkouts.$principal = OPERATOR;
    checkouts.get('1').resolveStep(2, 'reject', 'declined');
    await checkouts.$advanceAsync();
    expect([show.seats().held, listOrders()]).toMatchObject([[], [{ status: 'declined' }]]);
  });

  it('charges once at a provider that throttles, and then fails after the charge', async () => {
    const { buy, checkouts, fake, provider, show } = createShop();
    await buy('1', SEATS, 'tok_flaky');
    await checkouts.$advanceAsync(1_000);
    expect([provider.responses, fake.charges.length, show.seats().sold]).toEqual([[429, 500, 204], 1, SEATS]);
  });

  it('refunds the charge if the sale fails', async () => {
    const { buy, checkouts, fake, listOrders, provider, show } = createShop(503);
    await buy('1');
    checkouts.$principal = OPERATOR;
    show.unlock(['A1']);
    await checkouts.$advanceAsync(HOLD_MS);
    provider.status = undefined;
    await checkouts.$advanceAsync(60_000);
    expect(checkouts.get('1').status()).toMatchObject(failed('A1 has ended'));
    expect([provider.responses.slice(-2), fake.charges]).toEqual([[204, 204], []]);
    expect([show.seats(), listOrders()]).toMatchObject([{ held: [], sold: [] }, [{ status: 'declined' }]]);
  });

  it('leaves its seats to the operator who terminates it', async () => {
    const { buy, checkouts, show } = createShop(503);
    await buy('1');
    checkouts.$principal = OPERATOR;
    checkouts.get('1').terminate();
    await checkouts.$advanceAsync(HOLD_MS);
    expect(show.seats().held).toEqual(SEATS);
    show.unlock(SEATS);
    expect(show.seats().held).toEqual([]);
  });

  it.each([[[]], [['A1', 'A1']], [['A1', 'B1']]])('of the seats %j changes nothing', async (seats) => {
    const { buy, listOrders, provider } = createShop();
    expect(await buy('1', seats)).toMatchObject({ state: 'failed' });
    expect([listOrders(), provider.requests.size]).toEqual([[], 0]);
    expect(await buy('2')).toMatchObject({ state: 'completed' });
  });
});

describe('a hostile buyer', () => {
  it.each([
    ['that the provider declines', 'tok_declined', [402]],
    ['that the provider cannot read', 'invented', [400]],
    ['that fits into the start, but not into a step', 'x'.repeat(256 * 1024 - 30), []],
  ])('cannot keep seats with a card %s', async (_, card, responses) => {
    const { buy, checkouts, provider, show } = createShop();
    expect(await buy('1', SEATS, card)).toMatchObject(failed('card'));
    await checkouts.$advanceAsync(HOLD_MS);
    expect([provider.responses, show.seats()]).toEqual([responses, { held: [], sold: [] }]);
  });

  it('cannot skip the charge or the undos', async () => {
    const { buy, checkouts, show } = createShop(503);
    await buy('1');
    const run = checkouts.get('1');
    expect(() => run.resolveStep(2, 'complete')).toThrow(DENIED);
    expect(() => run.manage('pause')).toThrow(DENIED);
    expect(() => run.terminate()).toThrow(DENIED);
    expect(() => show.unlock(SEATS)).toThrow(DENIED);
  });

  it('cannot pause a run with an invented show', async () => {
    const { checkouts } = createShop();
    for (const show of ['other', '', 'x'.repeat(5_000)]) {
      const run = checkouts.get(`${show.length}`);
      run.start(show, SEATS, new Secret('tok_visa'));
      await checkouts.$advanceAsync();
      expect(run.status()).toMatchObject({ state: 'failed' });
    }
  });
});

it('the fake provider reports a conflict while a charge with the same key is in flight', async () => {
  const fake = new FakeProvider();
  const charge = { order: '1', cents: 1, card: 'tok_slow' };
  void fake.charge('key', charge);
  expect(await fake.charge('key', charge)).toBe(409);
});

describe('another user', () => {
  it('cannot hold, release or buy a held seat', async () => {
    const { buy, checkouts, show } = createShop();
    checkouts.$principal = EVE;
    expect(() => show.hold('A1')).toThrow('A1 is taken');
    expect(() => show.release('A1')).toThrow('do not hold');
    expect(await buy('1')).toMatchObject(failed('do not hold'));
    for (const command of [show.lock, show.sell]) expect(() => command(SEATS)).toThrow('internal');
  });

  it('cannot read a cart, a checkout or an order', async () => {
    const { buy, cart, checkouts, listOrders } = createShop();
    const listPaid = () => checkouts.$receivers.orders.byStatus({ prefix: ['paid'], limit: 9 }).items;
    await buy('1');
    checkouts.$principal = EVE;
    for (const read of [cart.list, checkouts.get('1').status, checkouts.get('1').args, listOrders, listPaid])
      expect(read).toThrow(DENIED);
    checkouts.$principal = { id: 'sam', roles: ['staff'] };
    expect(listPaid()).toMatchObject([{ value: { buyer: 'ada' } }]);
  });

  it('cannot replace an order through the ID of its checkout', async () => {
    const { buy, checkouts, listOrders, provider, show } = createShop();
    await buy('1');
    checkouts.$principal = EVE;
    await expect(buy('1')).rejects.toThrow(DENIED);
    checkouts.$advance(Checkout.retentionMs);
    show.hold('B1');
    await buy('1', ['B1']);
    checkouts.$principal = ADA;
    expect([listOrders(), provider.requests.size]).toMatchObject([[{ seats: SEATS }], 2]);
  });
});

it('a lobby takes authors from tokens, and limits their texts', () => {
  const lobby = testMachine(entities(Lobby), { principal: EVE }).get('quorum');
  lobby.say('I am Ada');
  for (const text of [' ', 'x'.repeat(281)]) expect(() => lobby.say(text)).toThrow('1 to 280 characters');
  expect(lobby.latest()).toEqual([{ key: 0, value: { author: 'eve', text: 'I am Ada' } }]);
});

it('a lobby is removed when its last visitor leaves, unless it has messages', () => {
  const lobbies = testMachine(entities(Lobby));
  for (const show of ['quorum', 'heartbeats']) lobbies.get(show).join();
  lobbies.get('quorum').say('Hello');
  lobbies.$endSession(lobbies.$session);
  expect([lobbies.keys(), lobbies.get('quorum').online()]).toEqual([['quorum'], []]);
});

/** Ada holds `SEATS`. While `provider.status` is set, it replaces the responses of the fake provider. */
function createShop(status?: number) {
  const fake = new FakeProvider();
  const provider = { status, requests: new Map<string, unknown>(), responses: [] as number[] };
  vi.stubGlobal('fetch', async (url: string, request: { headers: Record<string, string>; body: string }) => {
    const key = request.headers['idempotency-key']!;
    const body = JSON.parse(request.body);
    provider.requests.set(key, body);
    const response =
      provider.status ?? (url.endsWith('/refunds') ? fake.refund(body.order) : await fake.charge(key, body));
    provider.responses.push(response);
    return new Response(null, { status: response });
  });
  const checkouts = testMachine(entities(Checkout), {
    principal: ADA,
    receivers: { shows: entities(Show), carts: entities(Cart), orders: entities(Order) },
    services: { payments: new Payments('https://provider.example') },
  });
  const { carts, orders, shows } = checkouts.$receivers;
  const show = shows.get('quorum');
  for (const seat of SEATS) show.hold(seat);
  const listOrders = () => orders.byBuyer({ prefix: ['ada'], limit: 9 }).items.map(({ value }) => value);
  const buy = async (id: string, seats = SEATS, card = 'tok_visa') => {
    checkouts.get(id).start('quorum', seats, new Secret(card));
    await checkouts.$advanceAsync();
    return checkouts.get(id).status();
  };
  return { buy, cart: carts.get('ada'), checkouts, fake, listOrders, provider, show };
}

function failed(message: string) {
  return { state: 'failed', error: { message: expect.stringContaining(message) } };
}
