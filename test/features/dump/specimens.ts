/**
 * The same rows and queries for `decoraft sql` and for PostgreSQL. `npm run stacks -- sql` runs them in both, and
 * `sql.slow.test.ts` compares with the results of PostgreSQL in `postgresql-answers.json`.
 */
import { connect } from 'decoraft/client';
import { entities, startNode } from 'decoraft/server';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { run } from '../../../packages/cli/dist/run.js';
import { freePeers } from '../../support/node-process.js';
import { Specimen } from './generated/operations.js';
import { SpecimenClient } from './generated/specimen.client.js';
import type { Traits } from './specimen.machine.js';

export const KEYS = ['1', '2', '9', '10'];
const HUGE = 10n ** 45n;
const EARLY = new Date('1969-12-31T23:59:59.999Z');
const LATE = new Date('2026-03-01T10:00:00.001Z');

/** For each field: its type in PostgreSQL, and its value for each key. */
export const FIELDS: { readonly [Name in keyof Required<Traits>]: readonly [string, ...Traits[Name][]] } = {
  label: ['text', 'é🦀', '', 'Z', 'it\'s "a",\n'],
  stage: ['text', 'old', 'new', 'old', 'new'],
  flag: ['boolean', true, false, false, true],
  whole: ['bigint', 10, 9, 1, Number.MAX_SAFE_INTEGER],
  fraction: ['float8', 1.25, 1, -0, 10.5],
  extreme: ['float8', NaN, Infinity, -Infinity, 1e300],
  cents: ['bigint', 1999n, 5n, 0n, -7n],
  wide: ['numeric', 2n ** 64n + 1n, 2n ** 64n, -(2n ** 100n), 9n],
  huge: ['numeric', HUGE + 1n, HUGE, 5n, -HUGE],
  born: ['timestamptz', LATE, EARLY, new Date('1500-03-01'), new Date(0)],
  bytes: ['bytea', Uint8Array.of(255, 0), Uint8Array.of(), Uint8Array.of(97), Uint8Array.of(0)],
  maybe: ['bigint', null, 10, undefined, 9],
  tags: ['text[]', ['10', 'a'], [], ['a b', '"'], ['a']],
  amounts: ['numeric[]', [10n, 2n ** 64n], [9n], [], [9n, -1n]],
  dates: ['timestamptz[]', new Set([LATE]), new Set([EARLY, LATE]), new Set(), new Set([EARLY])],
  pair: ['jsonb', ['a', 10], ['a', 9], ['b', 1], ['', 2]],
  address: [
    'jsonb',
    ...[10, 9, 0, 1000].map((zip) => ({
      city: `c${zip}`,
      ...(zip > 0 && { zip }),
      bank: { cents: 2n ** 60n + BigInt(zip) },
    })),
  ],
  lines: ['jsonb', [{ count: 10 }, { count: 1 }], [{ count: 9 }], [], [{ count: 2 }]],
  prices: ['jsonb', new Map([['tea', 1999n]]), new Map([['tea', 9n]]), new Map(), new Map([['jam', 1n]])],
  scores: ['jsonb', { ada: 10 }, { ada: 9, bob: 1 }, { $date: 1 }, { ada: 2 }],
  either: ['jsonb', 10, '2', undefined, 9],
  numeral: ['numeric', 1999, 9n, 10, 2n ** 64n],
  due: ['text', LATE, 'never', EARLY, 'never'],
  payment: ['jsonb', { kind: 'card', fee: 10 }, { kind: 'cash' }, { kind: 'card', fee: 9 }, { kind: 'cash' }],
  tree: ['jsonb', ...[10, 9, 2, 1].map((size) => ({ size, twigs: [{ size: 2 * size, twigs: [] }] }))],
  loose: ['float8', 10, 9.25, null, 2],
  extra: ['jsonb', { size: 10 }, [1], 'text', { size: 9 }],
};

interface Subject {
  readonly ours: string;
  /** The expression in PostgreSQL, if it differs. */
  readonly theirs?: string;
  /** The filters compare with this literal. */
  readonly pivot: string;
  readonly theirPivot?: string;
  readonly hasSum?: true;
  /** Whether it is joined with the keys, as a text. */
  readonly isKey?: true;
}

const integer = (ours: string, pivot: number | bigint, theirs = ours): Subject => ({
  ours,
  theirs,
  pivot: String(pivot),
  hasSum: true,
  isKey: true,
});
const TIME = `timestamptz '${EARLY.toISOString()}'`;

const SUBJECTS: readonly Subject[] = [
  { ours: 'label', pivot: "'Z'" },
  { ours: 'stage', pivot: "'new'" },
  { ours: 'flag', pivot: 'false' },
  integer('_row', 9),
  integer('whole', 9),
  { ours: 'fraction', pivot: '1', hasSum: true },
  { ours: 'extreme', pivot: '1e300', hasSum: true },
  integer('cents', 5),
  integer('wide', 2n ** 64n),
  integer('wide * 3 % 10', 7),
  integer('huge', 5),
  integer('huge - 1', HUGE),
  { ours: 'born', pivot: TIME },
  { ours: 'bytes', pivot: "'a'::bytea" },
  integer('maybe', 9),
  { ours: 'tags', pivot: "array['a']" },
  { ours: "'a' = any(tags)", pivot: 'true' },
  { ours: 'unnest(tags)', pivot: "'a'", isKey: true },
  { ours: 'amounts', pivot: 'array[9]', theirPivot: 'array[9.0]' },
  integer('unnest(amounts)', 9),
  { ours: 'unnest(dates)', pivot: TIME },
  { ours: 'pair', pivot: "('a', 9)", theirPivot: `'["a", 9]'` },
  integer('pair[2]', 9, '(pair->1)::int'),
  { ours: "address->>'city'", pivot: "'c10'" },
  integer('address.zip', 9, "(address->'zip')::int"),
  integer('address.bank.cents', 2n ** 60n + 9n, "(address->'bank'->>'cents')::bigint"),
  integer('unnest(lines).count', 9, "(jsonb_array_elements(lines)->'count')::int"),
  integer("prices['tea']", 9, "(prices->>'tea')::int"),
  integer("scores['ada']", 9, "scores['ada']::int"),
  { ours: 'either', pivot: '9', theirPivot: "'9'" },
  { ours: 'either::text', theirs: 'either->>0', pivot: "'2'", isKey: true },
  integer('numeral', 9),
  { ours: 'due.date', theirs: "nullif(due, 'never')::timestamptz", pivot: TIME },
  { ours: "due = 'never'", pivot: 'true' },
  integer('payment.fee', 9, "(payment->'fee')::int"),
  integer("(tree->'twigs'->0->>'size')::int", 4),
  { ours: 'loose', pivot: '9', hasSum: true },
  integer("(extra->>'size')::int", 9),
];

/** Each query returns one text, with the results of its filters, sorts, joins and sum. */
export const QUERIES = SUBJECTS.map((subject) => {
  const { ours, pivot, theirPivot = pivot, theirs = ours } = subject;
  return {
    name: ours,
    ours: createQuery(subject, ours, pivot),
    theirs: createQuery(subject, theirs, theirPivot),
  };
});

function createQuery({ hasSum, isKey }: Subject, expression: string, pivot: string): string {
  const list = (order: string): string => `select string_agg(_key, ' ' order by ${order}) from t`;
  const pairs = "select string_agg(t._key || '>' || u._key, ' ' order by t._key, u._key) from t";
  const parts = {
    equal: `${list('_key')} where v = ${pivot}`,
    above: `${list('_key')} where v > ${pivot}`,
    null: `${list('_key')} where v is null`,
    up: list('v, _key'),
    down: list('v desc, _key'),
    join: `${pairs} join t u using (v)`,
    ...(isKey && { keys: `${pairs} join specimens u on u._key = v::text` }),
    ...(hasSum && { sum: 'select lower(sum(v)::text) from t' }),
  };
  const texts = Object.entries(parts).map(([name, query]) => `concat('${name}: ', (${query}))`);
  return `with t as (select _key, ${expression} as v from specimens_traits) select concat_ws('; ', ${texts.join()}) as answer`;
}

/** Starts a node with the rows, and dumps them. Its machine `copies` is empty. */
export async function startSpecimens() {
  const createMachines = () => ({ specimens: entities(Specimen), copies: entities(Specimen) });
  const peers = await freePeers(['a']);
  const options = { id: 'a', peers, dataDir: ':memory:', handleSignals: false, logger: { log() {} } };
  const node = await startNode({ ...options, machines: createMachines() });
  const client = await connect([peers['a']!], { sessionTimeoutMs: 60_000 });
  for (const [at, key] of KEYS.entries()) {
    const traits = Object.entries(FIELDS).map(([name, [, ...values]]) => [name, values[at]]);
    await SpecimenClient.entities(client, 'specimens').get(key).put(Object.fromEntries(traits));
  }
  await client.close();

  const cwd = mkdtempSync(join(tmpdir(), 'decoraft-sql-'));
  symlinkSync(join(import.meta.dirname, '../../../node_modules'), join(cwd, 'node_modules'), 'junction');
  Reflect.set(globalThis, 'createSpecimenMachines', createMachines);
  writeFileSync(join(cwd, 'app.mjs'), 'export const machines = createSpecimenMachines();');
  const decoraft = async (...args: string[]): Promise<string> => {
    const output: string[] = [];
    const errors: string[] = [];
    const code = await run([...args, '--app=app.mjs', `--addresses=${peers['a']}`], {
      cwd,
      print: (line) => void output.push(line),
      printError: (line) => void errors.push(line),
      printOver: undefined,
      untilInterrupted: () => new Promise(() => undefined),
    });
    if (code !== 0) throw new Error([...output, ...errors].join('\n'));
    return output.join('\n');
  };
  await decoraft('dump', '--to=all.duckdb');
  return {
    cwd,
    decoraft,
    sql: (query: string, format = '--json') => decoraft('sql', '--dump=all.duckdb', format, query),
    async close(): Promise<void> {
      await node.close();
      Reflect.deleteProperty(globalThis, 'createSpecimenMachines');
      rmSync(cwd, { recursive: true });
    },
  };
}
