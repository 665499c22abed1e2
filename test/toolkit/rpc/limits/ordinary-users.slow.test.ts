/** With the default quotas, a busy person could continue like this forever. */
import { cmd, Secret, StateMachine } from 'decoraft';
import { DEFAULT_QUOTAS } from 'decoraft/internal/rpc/server';
import { defineOperations } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ROWS } from '../../../../examples/shop/src/catalog.js';
import { CheckoutClient } from '../../../../examples/shop/src/generated/checkout.client.js';
import { LobbyClient } from '../../../../examples/shop/src/generated/lobby.client.js';
import {
  Cart,
  Checkout,
  Lobby,
  Order,
  Payments,
  Show,
} from '../../../../examples/shop/src/generated/operations.js';
import { ShowClient } from '../../../../examples/shop/src/generated/show.client.js';
import { call } from '../../../rigs/swarm/feature.js';
import { Arena } from './arena.js';

const CLICKS_PER_HOUR = 4 * 3_600;

class Todos extends StateMachine {
  static override readonly access = 'owner';
  private readonly titles: string[] = [];

  @cmd add(title: string): number {
    return this.titles.push(title);
  }
}

defineOperations(Todos, 'machine Todos\ncmd add(title: string): number');

it('a user fills a list with long titles, and meets no limit', async () => {
  const arena = await Arena.start({ machines: { todos: entities(Todos) } });
  const list = call((await arena.signIn('ada')).client, 'todos', 'ada');
  await expectNoLimit(arena, async (click) => {
    for (let id = 1; id <= 500; id++) await click(list.run('add', 'x'.repeat(200)));
  });
});

it('a user of the shop chats, buys six seats in every row, and meets no limit', async () => {
  const payments = new Payments('');
  vi.spyOn(payments, 'charge').mockResolvedValue();
  const machines = {
    shows: entities(Show),
    carts: entities(Cart),
    orders: entities(Order),
    lobbies: entities(Lobby),
    checkouts: entities(Checkout),
  };
  const arena = await Arena.start({ machines, services: { payments } });
  const { client } = await arena.signIn('ada');
  const show = ShowClient.entities(client, 'shows').get('quorum');
  const lobby = LobbyClient.entities(client, 'lobbies').get('quorum');
  const seatMap = show.live.seats();
  seatMap.subscribe(() => undefined);
  await expectNoLimit(arena, async (click) => {
    await click(lobby.join());
    for (const row of ROWS) {
      const seats = row.seats.slice(0, 6);
      for (const seat of seats) await click(show.hold(seat));
      await click(lobby.say('x'.repeat(280)));
      const checkout = CheckoutClient.entities(client, 'checkouts').get(row.name);
      await click(checkout.start('quorum', seats, new Secret('tok_visa')).then(() => checkout.result()));
    }
  });
  await arena.cluster.until('the page shows the sales', () => seatMap.current?.sold.length === 42);
});

it('a user does not pay for the time in which a slow host stops the node', async () => {
  const arena = await Arena.start({ machines: { todos: entities(Todos) } });
  const list = call((await arena.signIn('ada')).client, 'todos', 'ada');
  const add = vi.spyOn(Todos.prototype, 'add').mockImplementation(() => {
    arena.workedMs += 1;
    arena.stalledMs += 30;
    return 0;
  });
  onTestFinished(() => add.mockRestore());
  const startMs = arena.cluster.clock.now();
  for (let left = 50; left > 0; left--) await arena.cluster.during(list.run('add', 'milk'));
  // At 31 ms for each command, the quota would allow them within 10 s.
  expect(arena.cluster.clock.now() - startMs).toBeLessThan(2_500);
});

type Click = (request: Promise<unknown>) => Promise<unknown>;

async function expectNoLimit(arena: Arena, visit: (click: Click) => Promise<void>): Promise<void> {
  const account = arena.cluster.assembled('a').server.getAccount({ id: 'ada', roles: [] })!;
  const countLogged = vi.spyOn(account, 'countLogged');
  let clicks = 0;
  await visit((request) => {
    clicks += 1;
    return arena.cluster.during(request);
  });
  const bytes = countLogged.mock.calls.reduce((sum, [each]) => sum + each, 0);
  expect(arena.problems.filter((each) => /quota|limit|share/.test(each))).toEqual([]);
  expect(bytes).toBeGreaterThan(0);
  expect((bytes / clicks) * CLICKS_PER_HOUR).toBeLessThan(DEFAULT_QUOTAS.loggedBytes / 2);
}
