/** Compares tables and both kinds of indexes with SQLite, on a real node. `OPERATIONS=100000` runs longer. */
import type { KeyRange, OrderedKey } from 'decoraft';
import { connect } from 'decoraft/client';
import { noopLogger, seededRandom } from 'decoraft/internal/base';
import { choose } from 'decoraft/internal/testing';
import { entities, startNode } from 'decoraft/server';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import loadSqlite, { type SqlValue } from 'sql.js';
import { expect, it, onTestFinished } from 'vitest';
import { freePeers } from '../../../support/node-process.js';
import { SEED } from '../../../support/seeds.js';
import type { ItemKey, Read, Step } from './chat.machine.js';
import { DepotClient } from './generated/depot.client.js';
import { Depot } from './generated/operations.js';

const OPERATIONS = Number(process.env['OPERATIONS'] ?? 1_500);
const RESTART_EVERY = Math.min(OPERATIONS / 3, 2_000);
const DEPOTS = ['a', 'ab', 'b', 'é', '😀'];
const TEXTS = ['', '\x01', 'a', 'a\x01', 'ab', 'b', 'é', '\uFFFD', '😀'];
/** The columns of each order. The key of the table breaks ties. */
const ORDERS = { range: ['shelf', 'place'], colour: ['colour'], price: ['shelf', 'price'] };

const random = seededRandom(SEED);
const database = new (await loadSqlite()).Database();
const sql = (text: string, ...values: SqlValue[]): SqlValue[][] =>
  database.exec(text, values)[0]?.values ?? [];
sql(
  'CREATE TABLE items (depot TEXT, shelf TEXT, place REAL, colour TEXT, price REAL, PRIMARY KEY (depot, shelf, place))',
);

const maybe = <Value>(draw: () => Value): Value | undefined => (random() < 0.2 ? draw() : undefined);
const drawText = (): string => choose(random, TEXTS);
const drawNumber = (): number => (Math.floor(random() * 40) - 20) / 2;
const drawKey = (): ItemKey => [drawText(), drawNumber()];
const drawPrefix = (): ItemKey | [string] => (random() < 0.7 ? [drawText()] : drawKey());

/** Returns an object with one filter, or without any. A filter must not be `undefined`. */
function maybeFilter<Name extends string, Value>(name: Name, draw: () => Value): { [Key in Name]?: Value } {
  return random() < 0.2 ? ({ [name]: draw() } as Record<Name, Value>) : {};
}

function drawRange<Key>(draw: () => Key) {
  const selected = maybeFilter('prefix', draw);
  const prefix = [selected.prefix ?? []].flat();
  /** A bound outside of the prefix would be refused. */
  const drawBound = (): Key => {
    const key = draw();
    return (Array.isArray(key) ? key.map((part, at) => prefix[at] ?? part) : (prefix[0] ?? key)) as Key;
  };
  const filters = { ...selected, ...maybeFilter('min', drawBound), ...maybeFilter('max', drawBound) };
  return { ...filters, reverse: random() < 0.5, limit: choose(random, [1, 1, 3, 10, 10, 100]) };
}

function drawRead(): Read {
  const kind = choose(random, ['get', 'size', 'range', 'range', 'colour', 'price'] as const);
  if (kind === 'get') return { kind, key: drawKey() };
  if (kind === 'size') return { kind };
  if (kind === 'range') {
    const range = { ...drawRange(drawPrefix), after: maybe(drawKey) };
    return { kind, range: range.prefix ? range : { ...range, ...maybeFilter('startsWith', drawText) } };
  }
  const draw: () => OrderedKey = kind === 'colour' ? drawText : drawKey;
  const range = drawRange(kind === 'colour' ? draw : drawPrefix);
  return {
    kind,
    range: {
      ...range,
      ...maybeFilter('equals', draw),
      after: maybe(() => ({ indexKey: draw(), key: drawKey() })),
    },
  };
}

function drawStep(): Step {
  const share = random();
  if (share < 0.001) return { kind: 'clear' };
  if (share < 0.2) return { kind: 'delete', key: drawKey() };
  const item = { colour: drawText(), price: random() < 0.2 ? null : drawNumber() };
  return share < 0.7 ? { kind: 'set', key: drawKey(), item } : drawRead();
}

/** @param order All columns of the order, which the parts of each key are compared with. */
function select(
  from: string,
  order: readonly string[],
  range: KeyRange & { equals?: unknown },
): SqlValue[][] {
  const { after, equals, limit, max, min, prefix, reverse, startsWith } = range;
  const [conditions, values] = [[`${order.join(' IS NOT NULL AND ')} IS NOT NULL`], [] as SqlValue[]];
  const bounds = [
    ['=', prefix],
    ['=', equals],
    ['>=', min],
    ['<=', max],
    [reverse ? '<' : '>', after],
  ] as const;
  for (const [operator, key] of bounds.filter((bound) => bound[1] !== undefined)) {
    const parts = [key].flat() as SqlValue[];
    conditions.push(`(${order.slice(0, parts.length).join()}) ${operator} (${parts.map(() => '?').join()})`);
    values.push(...parts);
  }
  if (startsWith) conditions.push(`${order[0]} GLOB '${startsWith}*'`);
  const sorted = order.map((column) => (reverse ? `${column} DESC` : column)).join();
  return sql(
    `SELECT * FROM (${from}) WHERE ${conditions.join(' AND ')} ORDER BY ${sorted} LIMIT ${limit}`,
    ...values,
  );
}

function runInSqlite(depot: string, step: Step): unknown {
  const own = `FROM items WHERE depot = '${depot}'`;
  const row = `${own} AND shelf = ? AND place = ?`;
  if (step.kind === 'set')
    return void sql(
      'REPLACE INTO items VALUES (?, ?, ?, ?, ?)',
      depot,
      ...step.key,
      step.item.colour,
      step.item.price,
    );
  if (step.kind === 'clear') return void sql(`DELETE ${own}`);
  if (step.kind === 'delete') return sql(`DELETE ${row} RETURNING 1`, ...step.key).length > 0;
  if (step.kind === 'size') return sql(`SELECT count(*) ${own}`)[0]![0];
  if (step.kind === 'get') {
    const [found] = sql(`SELECT colour, price ${row}`, ...step.key);
    return [found !== undefined, found && { colour: found[0], price: found[1] }];
  }
  const { kind, range } = step;
  const after =
    kind === 'range' ? range.after : range.after && [range.after.indexKey, range.after.key].flat();
  return select(`SELECT * ${own}`, [...ORDERS[kind], ...ORDERS.range], { ...range, after }).map(
    ([, shelf, place, colour, price]) => ({
      key: [shelf, place],
      value: { colour, price },
      indexKey: { range: undefined, colour, price: [shelf, price] }[kind],
    }),
  );
}

/** Returns the number of operations. */
async function compareCommand(depots: Depots): Promise<number> {
  const [depot, steps] = [
    choose(random, DEPOTS),
    Array.from({ length: choose(random, [1, 3, 30]) }, drawStep),
  ];
  const end = random() < 0.25 ? 'throw' : random() < 0.01 ? 'destroy' : 'commit';
  sql('BEGIN');
  const expected = steps.map((step) => runInSqlite(depot, step));
  if (end === 'destroy') runInSqlite(depot, { kind: 'clear' });
  sql(end === 'throw' ? 'ROLLBACK' : 'COMMIT');
  const results = depots.get(depot).run(steps, end);
  if (end === 'throw') await expect(results).rejects.toThrow('rolled back');
  else expect(await results).toEqual(expected);
  return steps.length;
}

async function compareQueries(depots: Depots, depot: string, read: Read): Promise<void> {
  expect(await depots.get(depot).read(read), JSON.stringify(read)).toEqual(runInSqlite(depot, read));
  const range = drawRange(() => runInSqlite(choose(random, DEPOTS), { kind: 'size' }) as number);
  const first = await depots.byCount(range);
  const second = first.next ? (await depots.byCount({ ...range, after: first.next })).items : [];
  expect([...first.items, ...second].map(({ entity, key }) => [entity, key])).toEqual(
    select('SELECT depot, count(*) AS count FROM items GROUP BY depot', ['count', 'depot'], {
      ...range,
      limit: 2 * range.limit,
    }),
  );
}

/** A new session could otherwise read a node that still replays its log. */
const openDepots = (cluster: Awaited<ReturnType<typeof connect>>) => DepotClient.entities(cluster, 'depots');
type Depots = ReturnType<typeof openDepots>;

it(
  'tables and indexes agree with SQLite, through rollbacks and restarts',
  { timeout: 60_000 + 10 * OPERATIONS },
  async () => {
    const [dataDir, peers] = [await mkdtemp(join(tmpdir(), 'decoraft-tables-')), await freePeers(['a'])];
    onTestFinished(() => rm(dataDir, { recursive: true }));
    const options = {
      id: 'a',
      dataDir,
      peers,
      logger: noopLogger,
      insecure: true,
      settings: { electionTicks: 3 },
    };
    for (let done = 0; done < OPERATIONS;) {
      const machines = { depots: entities(Depot) };
      const settings = { ...options.settings, cacheBytes: choose(random, [0, 1_000_000]) };
      await using node = await startNode({ ...options, machines, settings });
      await using cluster = await connect(Object.values(peers));
      const depots = openDepots(cluster);
      for (const depot of DEPOTS)
        for (const kind of ['range', 'colour', 'price'] as const)
          await compareQueries(depots, depot, { kind, range: { limit: 1_000 } });
      // The next start finds one half in files, and the other in the log.
      for (const isFirstHalf of [true, false]) {
        for (const end = done + RESTART_EVERY / 2; done < end;) {
          done += await compareCommand(depots);
          await compareQueries(depots, choose(random, DEPOTS), drawRead());
        }
        if (isFirstHalf) await node.raft.takeSnapshot();
      }
    }
    expect((await readdir(dataDir, { recursive: true })).some((name) => name.endsWith('.sst'))).toBe(true);
  },
);
