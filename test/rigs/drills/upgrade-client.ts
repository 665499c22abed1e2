/**
 * The customers of `upgrade.ts`, in a process that has only the packages of rc.2. They never repeat a call, and do
 * not renew a session. Any failure ends the process.
 */
import { deepStrictEqual, equal, rejects } from 'node:assert';
import { setTimeout as pause } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import type * as Client from 'decoraft/client';
import { ROWS, SHOWS } from '../../../examples/shop/src/catalog.js';
import type * as Carts from '../../../examples/shop/src/generated/cart.client.js';
import type * as Checkouts from '../../../examples/shop/src/generated/checkout.client.js';
import type * as Lobbies from '../../../examples/shop/src/generated/lobby.client.js';
import type * as Orders from '../../../examples/shop/src/generated/order.client.js';
import type * as Shows from '../../../examples/shop/src/generated/show.client.js';
import { until } from '../../support/node-process.js';

type Modules = typeof Client &
  typeof Carts &
  typeof Checkouts &
  typeof Lobbies &
  typeof Orders &
  typeof Shows;
const { CartClient, CheckoutClient, connect, LobbyClient, OrderClient, Secret, ShowClient } = (await import(
  pathToFileURL('clients.js').href
)) as Modules;

/** The shop has only 210 seats, so most cards are declined. */
const ROUNDS_PER_PURCHASE = 10;
const ROUND_PAUSE_MS = 100;

const timeoutMs = 1_000 * Number(process.argv[2]);
const totals = { calls: 0, slowestMs: 0, liveResults: 0, declined: 0, paid: [] as string[] };
const customers: Customer[] = [];
let isShopping = false;
let shopping: Promise<unknown> | undefined;

async function measure<Result>(call: Promise<Result>): Promise<Result> {
  const startMs = performance.now();
  const result = await call;
  totals.calls += 1;
  totals.slowestMs = Math.max(totals.slowestMs, Math.round(performance.now() - startMs));
  return result;
}

/** The only customer of one show. */
class Customer {
  readonly #showId: string;
  readonly #show: Shows.ShowClient;
  readonly #lobby: Lobbies.LobbyClient;
  readonly #cluster: Client.Cluster;
  readonly #freeSeats = ROWS.flatMap(({ seats }) => seats);
  readonly #waitingRuns: Promise<unknown>[] = [];
  #messageCount = 0;
  #liveMessageCount = 0;

  constructor(cluster: Client.Cluster, showId: string) {
    this.#cluster = cluster;
    this.#showId = showId;
    this.#show = ShowClient.entities(cluster, 'shows', { timeoutMs }).get(showId);
    this.#lobby = LobbyClient.entities(cluster, 'lobbies', { timeoutMs }).get(showId);
  }

  async enter(waitingRunCount: number): Promise<void> {
    await measure(this.#lobby.join());
    void this.#followChat();
    for (const seat of this.#freeSeats.splice(0, waitingRunCount)) {
      const run = await this.#checkOut(seat, 'tok_waiting');
      this.#waitingRuns.push(run.result().then((order) => totals.paid.push(order)));
    }
  }

  async shop(): Promise<void> {
    for (let round = 0; ; round++) {
      if (!isShopping) return;
      const mayBuy = round % ROUNDS_PER_PURCHASE === 0 && this.#freeSeats.length > 1;
      await (mayBuy ? this.#buy() : this.#failToBuy());
      await pause(ROUND_PAUSE_MS);
    }
  }

  async chat(): Promise<void> {
    for (;;) {
      if (!isShopping) return;
      await measure(this.#lobby.say(String(this.#messageCount++)));
      await measure(this.#show.seats());
      await pause(ROUND_PAUSE_MS / 4);
    }
  }

  async finish(): Promise<void> {
    await Promise.all(this.#waitingRuns);
    await until('the live query has the last message', () => this.#liveMessageCount === this.#messageCount);
    deepStrictEqual(await this.#lobby.online(), [this.#showId], 'the first session must have survived');
  }

  leave(): Promise<void> {
    return this.#cluster.close();
  }

  async #followChat(): Promise<void> {
    for await (const items of this.#lobby.live.latest()) {
      // A lost or repeated command would shift the keys against the texts.
      for (const { key, value } of items) equal(value.text, String(key));
      this.#liveMessageCount = (items[0]?.key ?? -1) + 1;
      totals.liveResults += 1;
    }
  }

  async #buy(): Promise<void> {
    const run = await this.#checkOut(this.#freeSeats.pop()!, 'tok_visa');
    totals.paid.push(await measure(run.result()));
  }

  async #failToBuy(): Promise<void> {
    const seat = this.#freeSeats[0]!;
    const run = await this.#checkOut(seat, 'tok_declined');
    await measure(rejects(run.result(), /Your card was declined/));
    totals.declined += 1;
    await measure(this.#show.release(seat));
  }

  async #checkOut(seat: string, card: string): Promise<Checkouts.CheckoutClient> {
    const run = CheckoutClient.entities(this.#cluster, 'checkouts', { timeoutMs }).get(crypto.randomUUID());
    await measure(this.#show.hold(seat));
    await measure(run.start(this.#showId, [seat], new Secret(card)));
    return run;
  }
}

async function readBooks(addresses: readonly string[]) {
  await using cluster = await connect(addresses, { secret: process.env['DECORAFT_SECRET'] });
  const options = { consistency: 'linearizable', timeoutMs } as const;
  const { byStatus } = OrderClient.entities(cluster, 'orders', options);
  let page = await byStatus({ limit: 100 });
  const orders = [...page.items];
  while (page.next !== undefined) {
    page = await byStatus({ limit: 100, after: page.next });
    orders.push(...page.items);
  }
  const shows = [...SHOWS.keys()].map(async (id) => ({
    id,
    seats: await ShowClient.entities(cluster, 'shows', options).get(id).seats(),
    cart: await CartClient.entities(cluster, 'carts', options).get(id).list(),
    chat: await LobbyClient.entities(cluster, 'lobbies', options).get(id).latest(),
  }));
  return { orders, shows: await Promise.all(shows) };
}

const requests = {
  /** @param tokens By the ID of the customer, which is also that of its show. */
  async enter(addresses: readonly string[], tokens: Record<string, string>, waitingRunCount: number) {
    for (const [id, token] of Object.entries(tokens))
      customers.push(new Customer(await connect(addresses, { token }), id));
    await Promise.all(customers.map((customer) => customer.enter(waitingRunCount)));
  },
  async start() {
    isShopping = true;
    shopping = Promise.all(customers.flatMap((customer) => [customer.shop(), customer.chat()]));
  },
  async awaitCalls(count: number) {
    const goal = totals.calls + count;
    await until(`${count} more calls have succeeded`, () => totals.calls >= goal);
  },
  async stop() {
    isShopping = false;
    await shopping;
  },
  async finish() {
    await Promise.all(customers.map((customer) => customer.finish()));
    return totals;
  },
  async leave() {
    await Promise.all(customers.map((customer) => customer.leave()));
  },
  readBooks,
};

export type Requests = typeof requests;

process.on('disconnect', () => process.exit());
process.on('message', ([name, ...args]: [keyof Requests, ...unknown[]]) => {
  const response = Reflect.apply(requests[name], undefined, args) as Promise<unknown>;
  void response.then((result) => process.send!({ result }));
});
