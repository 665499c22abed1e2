/**
 * `npm run bench -- interfaces [ROWS]` times the marketplace through each interface of one node, against PostgreSQL:
 * calls of a backend, of users and over HTTP, and the commands `import`, `dump` and `sql`.
 */
import { writeFileSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { connect } from 'decoraft/client';
import { createToken } from 'decoraft/server';
import { format } from '../durable/page.js';
import { Rig } from '../durable/rig.js';
import { median } from '../support/quantiles.js';
import { type Market, openMarket } from './market.js';
import { installPostgres, startPostgres } from './postgres.js';
import { Release } from './release.js';
import { createText, importRows, listOperations, measureRate } from './workload.js';

const CALLED_ROWS = 25_000;
const FEW_ROWS = 1_000;
/** Each has a connection. They are so many that no quota limits the rate. */
const USERS = 32;
/** The interfaces take turns. The first pass is the warm-up. */
const PASSES_MS = [1_500, 600, 600, 600];
const CALLS = [
  'read one entity',
  'read the newest 50 rows',
  'change an entity with two indexes',
  'sell 10 products: write 21 rows',
];

const manyRows = Number(process.argv[2] ?? 100_000);
const secret = crypto.randomUUID();
console.log(`Node ${process.version}, ${installPostgres()}`);
const release = new Release();
release.project.replace('node.ts', 'insecure: true', 'http: true');
release.project.replace(
  'market.machine.ts',
  'static readonly entities',
  'static override readonly access = (): boolean => true;\nstatic readonly entities',
);
await release.build();
await using rig = new Rig();
const url = await startPostgres(rig, 1);
const addresses = await release.startNodes(rig, 1, { secret });
const { openSqlMarket } = await import('./sql-market.mjs');
const postgres = await openSqlMarket(url);

// First, because the calls leave different amounts of data in the two systems.
await compareCommands();
await compareCalls();
await postgres.close();

async function compareCalls(): Promise<void> {
  const tokens = await Promise.all(
    Array.from({ length: USERS }, (_, at) => createToken({ secret, id: `user-${at}` })),
  );
  const backends = await Promise.all(
    tokens.map(async () => openMarket(await connect(addresses, { secret }))),
  );
  const users = await Promise.all(
    tokens.map(async (token) => openMarket(await connect(addresses, { token }))),
  );
  const sides = { PostgreSQL: [postgres], secret: backends, token: users, HTTP: tokens.map(openHttpMarket) };
  for (const market of [postgres, backends[0]!]) await importRows(market, CALLED_ROWS);
  await postgres.analyze();
  const table: Record<string, object> = {};
  let ordinal = 0;
  for (const label of CALLS) {
    const rates = new Map(Object.keys(sides).map((side) => [side, [] as number[]]));
    for (const durationMs of PASSES_MS) {
      for (const [side, markets] of Object.entries(sides)) {
        const operations = markets.map((market) => listOperations(market as Market, CALLED_ROWS)[label]!);
        const call = () => operations[++ordinal % operations.length]!.run(ordinal);
        rates.get(side)!.push(await measureRate(call, durationMs));
      }
    }
    table[label] = Object.fromEntries(
      Array.from(rates, ([side, samples]) => [side, format(median(samples.slice(1)))]),
    );
  }
  console.table(table);
  await Promise.all([...backends, ...users].map((market) => market.close()));
}

function openHttpMarket(token: string): Partial<Market> {
  const agent = new Agent({ keepAlive: true });
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
  const call = <Result>(path: string, args?: object): Promise<Result> =>
    new Promise((resolve, reject) => {
      const options = { agent, headers, method: args ? 'POST' : 'GET' };
      const pending = request(`http://${addresses[0]}/api/${path}`, options, (response) => {
        const isOk = response.statusCode! < 300;
        text(response).then((body) => (isOk ? resolve(body && JSON.parse(body)) : reject(body)), reject);
      });
      pending.on('error', reject).end(args && JSON.stringify(args));
    });
  return {
    getProfile: (member) => call(`members/${member}/getProfile`),
    listReviews: (brand) => call(`brands/${brand}/listReviews`),
    setPrice: (listing, price) => call(`listings/${listing}/setPrice`, { price }),
    sell: (outlet, buyer, numbers) => call(`outlets/${outlet}/sell`, { buyer, numbers }),
  };
}

async function compareCommands(): Promise<void> {
  const table: Record<string, object> = {};
  const compare = async (label: string, ours: string[], theirs: string): Promise<void> => {
    table[label] = {
      'Decoraft, s': await time(() => runCommandLine(ours)),
      'PostgreSQL, s': await time(() => rig.run(['psql', '-Xqc', theirs, url])),
    };
  };
  for (const count of [FEW_ROWS, manyRows]) {
    const members = writeCsv(
      count,
      'key,name,credits',
      (at) => `new-${count}-${at},${createText(at, 16)},${at}`,
    );
    const select = `select key as _key, {name: name, credits: credits} as profile from '${members}'`;
    await compare(
      `import ${format(count)} entities`,
      ['import', '--into', 'members', '--sql', select],
      `\\copy members from '${members}' csv header`,
    );
    const products = writeCsv(
      count,
      '_key,_row,label,price,units,number',
      (at) => `new-${count}-${at % 10},${at},${createText(at, 48)},${at % 9_999},100,${at}`,
    );
    await compare(
      `import ${format(count)} rows`,
      ['import', products, '--into', 'outlets.products'],
      `\\copy products from program 'cut -d, -f1-5 ${products}' csv header`,
    );
  }
  const dump = join(rig.directory, 'dump');
  const everything = 'select to_json(m) from members m union all select to_json(p) from products p';
  await compare(
    'dump both',
    ['dump', 'members', 'outlets', '--to', dump],
    `\\copy (${everything}) to '${dump}.jsonl'`,
  );
  await compare(
    'sql: sum all rows',
    ['sql', 'select sum(price) from outlets_products'],
    'select sum(price) from products',
  );
  console.table(table);
}

function writeCsv(count: number, header: string, getLine: (at: number) => string): string {
  const path = join(rig.directory, `${crypto.randomUUID()}.csv`);
  writeFileSync(path, [header, ...Array.from({ length: count }, (_, at) => getLine(at))].join('\n'));
  return path;
}

function runCommandLine(args: readonly string[]): Promise<string> {
  const program = release.project.path('node_modules/@decoraft/cli/dist/main.js');
  return rig.run([process.execPath, program, ...args, '--app', release.program], {
    BENCH_OPTIONS: '{}',
    DECORAFT_ADDRESSES: addresses.join(),
    DECORAFT_SECRET: secret,
  });
}

async function time(work: () => Promise<unknown>): Promise<string> {
  const startMs = performance.now();
  await work();
  return format((performance.now() - startMs) / 1_000, 2);
}
