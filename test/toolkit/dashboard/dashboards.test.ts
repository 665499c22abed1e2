import { createDashboard, type Dashboard, type DashboardSubject } from 'decoraft';
import { defineOperations } from 'decoraft/generated/server';
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { runPromtool } from '../../features/monitoring/promtool.js';
import { documentedFiles } from '../../support/documentation.js';
import { Orders } from './generated/operations.js';
import { OrdersClient } from './generated/orders.client.js';
import { TABLE } from './generated/orders.table.js';
import { startDashboards } from './support.js';

/** Returns an `Orders` machine with another dashboard. */
function withDashboard(parts: Partial<Dashboard<Orders>>): Orders {
  class Custom extends Orders {
    static override readonly dashboard = createDashboard<Orders>({
      title: 'Custom',
      ...parts,
    });
  }
  return new (defineOperations(Custom, TABLE))();
}

const startCustom = (parts: Partial<Dashboard<Orders>>) =>
  startDashboards(() => ({ custom: withDashboard(parts), orders: new Orders() }));

describe('the documented dashboard', () => {
  it('is the one that these tests run, and adds its name', () => {
    const source = readFileSync(new URL('orders.machine.ts', import.meta.url), 'utf8');
    const shown = documentedFiles().get('orders.machine.ts')!;
    expect(shown.replace("  static readonly singleton = 'shipping';\n", '')).toBe(source);
  });

  it('has problems, metrics, pages and an action', async () => {
    const { act, allRows, cluster, list, metrics, page, world } = await startDashboards(() => ({
      orders: new Orders(),
    }));
    const orders = new OrdersClient(cluster, 'orders');
    await world.during(orders.place('a17'));
    await world.pass(61_000);
    const ids = Array.from({ length: 120 }, (_, at) => `b${100 + at}`);
    await world.during(Promise.all(ids.map((id) => orders.place(id))));

    expect(await list()).toMatchObject([
      {
        title: 'Orders',
        figures: [{ title: 'Open', value: 121 }],
        problems: [{ tone: 'warn', subject: 'a17', path: ['a17'] }],
        problemCount: 1,
      },
    ]);
    expect(await metrics()).toMatchObject({ 'shop_open_orders{group="main",machine="orders"}': 121 });
    expect((await page('orders')).table?.rows).toHaveLength(50);
    expect((await allRows('orders')).map(({ id }) => id)).toEqual(['a17', ...ids]);

    expect(await act('orders', ['a17'], 'ship')).toBe(true);
    await expect(page('orders', ['a17'])).rejects.toThrow("NotFound: orders has no page 'a17'");
    await expect(page('counter')).rejects.toThrow('no dashboard counter in group main');
    expect(await list()).toMatchObject([{ problemCount: 0 }]);
  });

  it('is marked as stale on a node without a leader', async () => {
    const { page, world } = await startDashboards(() => ({ orders: new Orders() }));
    expect(await page('orders')).toMatchObject({ isStale: false });
    await world.stopNode('b');
    await world.stopNode('c');
    await world.pass(3_000);
    expect(await page('orders')).toMatchObject({ isStale: true });
  });
});

describe('a faulty dashboard', () => {
  const FAULTS: Readonly<Record<string, readonly [NonNullable<Dashboard<Orders>['page']>, string]>> = {
    throws: [() => Promise.reject(new Error('a bug')), 'a bug'],
    'never returns': [() => new Promise(() => undefined), 'took more than 30000 ms'],
    'queries forever': [
      async (orders) => {
        for (;;) await orders.listOpen();
      },
      'took more than 30000 ms',
    ],
    'calls a command': [(orders) => orders.place('x').then(() => ({})), 'place is not a function'],
  };

  it.for(Object.entries(FAULTS))('that %s hides no other one', async ([, [fail, message]]) => {
    const { list, metrics, page, world } = await startCustom({
      page: fail,
      async *survey(orders, nowMs) {
        yield { name: 'first', problems: [{ tone: 'bad', message: 'found before the fault' }] };
        await fail(orders, { path: [], after: undefined, limit: 1, search: '', nowMs });
      },
    });
    await list();
    await world.pass(30_000, 500);
    expect(await list()).toMatchObject([
      { problems: [{ subject: 'first' }, { message: expect.stringContaining(message) as string }] },
      { machine: 'orders', problems: [] },
    ]);
    expect(await metrics()).toMatchObject({
      'decoraft_dashboard_up{group="main",machine="custom"}': 0,
      'decoraft_dashboard_up{group="main",machine="orders"}': 1,
      'decoraft_has_leader{group="main"}': 1,
    });
    await expect(page('custom')).rejects.toThrow();
    expect((await page('orders')).table?.rows).toEqual([]);
  });

  it('that yields forever is stopped', { tags: 'long' }, async () => {
    let hasStopped = false;
    const { problems, world } = await startCustom({
      async *survey() {
        try {
          for (;;) yield { name: 'again' };
        } finally {
          hasStopped = true;
        }
      },
    });
    await problems();
    await world.pass(30_000, 500);
    expect(await problems()).toEqual([expect.stringContaining('took more than 30000 ms')]);
    expect(hasStopped).toBe(true);
  });

  it.for([
    null,
    { name: 7 },
    { name: 'x', problems: [{ tone: 'red', message: 'x' }] },
    { name: 'x', values: null },
  ])('that yields %j is reported', async (subject) => {
    const { problems, scrape } = await startCustom({
      label: 'order',
      metrics: { open: { name: 'open', help: '' } },
      async *survey() {
        yield subject as unknown as DashboardSubject;
      },
    });
    expect(await problems()).toEqual([expect.stringContaining('Not checked')]);
    expect(await scrape()).not.toContain('NaN');
  });

  it.for([
    [{ label: 'a-b' }, "'a-b' is not a name for Prometheus"],
    [{ label: 'job' }, "the label 'job' is taken"],
    [{ metrics: { a: { name: 'x', help: '' }, b: { name: 'x', help: '' } } }, 'two metrics are named x'],
  ] as const)('is refused at once: %j', ([parts, message]) => {
    expect(() => withDashboard(parts)).toThrow(message);
  });
});

describe('a large dashboard', () => {
  it('finishes a slow survey in the background, and runs one at a time', async () => {
    const gates: PromiseWithResolvers<void>[] = [];
    const { metrics, problems, world } = await startCustom({
      async *survey() {
        const gate = Promise.withResolvers<void>();
        const round = gates.push(gate);
        await gate.promise;
        yield { name: 'last', problems: [{ tone: 'bad', message: `round ${round}` }] };
      },
    });
    expect(await problems()).toEqual([expect.stringContaining('Not checked completely yet')]);
    expect(await metrics()).toMatchObject({ 'decoraft_dashboard_up{group="main",machine="custom"}': 0 });
    gates[0]?.resolve();
    expect(await problems()).toEqual(['bad last: round 1']);
    expect(gates).toHaveLength(1);

    await world.pass(60_000, 500);
    expect(await problems()).toEqual(['bad last: round 1']);
    gates[1]?.resolve();
    expect(await problems()).toEqual(['bad last: round 2']);
    await world.pass(300_000, 500);
    expect(await problems()).toEqual([expect.stringContaining('Not checked completely yet')]);
  });

  it('exports few series, among them the last subject if it has the problem', async (context) => {
    const long = `"\\\n${'😀'.repeat(5_000)}`;
    const { list, metrics, scrape } = await startCustom({
      label: 'order',
      metrics: { open: { name: 'shop_items', help: 'Two\nlines.' } },
      async *survey() {
        for (let at = 0; at < 5_000; at++) yield { name: `idle-${at}`, values: { open: 0 } };
        for (const name of ['busy', 'busy', `${long}1`, `${long}2`]) yield { name, values: { open: 1 } };
        for (let at = 0; at < 100; at++)
          yield { name: `${at}${long}`, problems: [{ tone: 'warn', message: long }] };
        yield { name: 'last', values: { open: 0 }, problems: [{ tone: 'bad', message: 'broken' }] };
      },
    });
    const [custom] = await list();
    expect(custom).toMatchObject({ problemCount: 101, problems: { length: 20, 0: { subject: 'last' } } });
    expect(JSON.stringify(custom).length).toBeLessThan(15_000);
    const series = Object.entries(await metrics()).filter(([name]) => name.startsWith('shop_items'));
    expect(series.length).toBeLessThanOrEqual(200);
    expect(series[0]?.[0]).toContain('order="last"');
    expect(series.filter(([, value]) => value === 1)).toHaveLength(3);
    const text = await scrape();
    expect(text.match(/order="busy"/g)).toHaveLength(1);
    runPromtool(context, ['check', 'metrics'], text);
  });

  it('shortens values, and pages rows by their size without losing one', async () => {
    const data = { bytes: new Uint8Array(5_000_000), list: Array.from({ length: 100_000 }, (_, at) => at) };
    const keys = Array.from({ length: 10 }, (_, at) => `${at}${'x'.repeat(200_000)}`);
    const { allRows, page } = await startCustom({
      page: async (_, { after = '' }) => ({
        facts: [
          { title: 'Small', type: 'data', value: new Map([[1n, new Set([new Date(0)])]]) },
          { title: 'Large', type: 'data', value: data },
        ],
        table: {
          columns: { key: { title: 'Key' }, data: { title: 'Data', type: 'data' } },
          rows: keys.filter((key) => key > after).map((key) => ({ key, values: { key, data } })),
        },
      }),
    });
    const { facts, table } = await page('custom');
    expect(JSON.parse(String(facts[0]?.value))).toEqual([['1', ['1970-01-01T00:00:00.000Z']]]);
    expect(facts[1]?.value).toHaveLength(10_001);
    expect(table?.rows).toHaveLength(2);
    expect(await allRows('custom')).toEqual(
      keys.map((key) => ({ key: `${key.slice(0, 200)}…`, data: `{"bytes":"${'A'.repeat(190)}…` })),
    );
  });
});
