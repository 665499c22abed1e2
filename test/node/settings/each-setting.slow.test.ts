/** Takes a node in production with data, and removes, misspells or changes each of its settings in turn. */
import { Counter } from '@decoraft/collections';
import { getErrorMessage, noopLogger, OWN_VARIABLES } from 'decoraft/internal/base';
import { createSecret, type DecoraftNode } from 'decoraft/server';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { globSync } from 'tinyglobby';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { createAuthority } from '../../../packages/decoraft/src/toolkit/rpc/security/certificates.js';
import { deriveKeys } from '../../../packages/decoraft/src/toolkit/rpc/security/keys.js';
import { freePeers, until } from '../../support/node-process.js';
import { count, MACHINE, start, type Variables } from './host.js';

/** A node cannot tell a `deliberate` change from a mistake, so the docs must list it. */
type Outcome = 'serves' | 'refuses' | 'deliberate';

interface Row {
  readonly variable?: string;
  /** The setting of the node that wrote the data; `undefined` if it had the default. */
  readonly value: unknown;
  readonly removed: Outcome;
  readonly changed: readonly [value: unknown, outcome: Outcome];
}

const REPOSITORY = process.cwd();
const root = mkdtempSync(join(tmpdir(), 'decoraft-settings-'));
const [host, saved] = [join(root, 'host'), join(root, 'saved')];
const { address, other } = (await freePeers(['address', 'other'])) as Record<'address' | 'other', string>;
const secret = createSecret();
const toUrl = (name: string): string => pathToFileURL(join(host, name)).href;
const createMachines = (name: string) => ({ [name]: () => new Counter() });

function row(value: unknown, removed: Outcome, changed: Row['changed'], variable?: string): Row {
  return { value, removed, changed, ...(variable && { variable }) };
}

/** By option. A name with a dot is a property of an option. */
const OPTIONS: Readonly<Record<string, Row>> = {
  id: row('a', 'refuses', ['b', 'refuses'], 'DECORAFT_ID'),
  dataDir: row('volume', 'refuses', ['empty', 'deliberate'], 'DECORAFT_DATA'),
  peers: row(`a=${address}`, 'refuses', [`b=${address}`, 'refuses'], 'DECORAFT_PEERS'),
  listen: row(address, 'refuses', [other, 'deliberate'], 'DECORAFT_LISTEN'),
  advertise: row(address, 'serves', [other, 'deliberate'], 'DECORAFT_ADVERTISE'),
  join: row(undefined, 'serves', [[other], 'serves']),
  priority: row(1, 'serves', [2, 'serves']),

  secret: row(secret, 'refuses', [createSecret(), 'deliberate'], 'DECORAFT_SECRET'),
  // With this setting, nothing else stops a node that has lost its secret.
  insecure: row(true, 'serves', [false, 'serves'], 'DECORAFT_INSECURE'),
  tls: row({ cert: 'cert.pem', key: 'key.pem' }, 'refuses', [
    { cert: 'lost.pem', key: 'key.pem' },
    'refuses',
  ]),
  auth: row(() => undefined, 'serves', [() => ({ id: 'anyone' }), 'deliberate']),
  authorize: row(() => true, 'refuses', [() => true, 'deliberate']),
  isRevoked: row(() => false, 'refuses', [() => false, 'deliberate']),
  roles: row({ [MACHINE]: ['staff'] }, 'refuses', [{ [MACHINE]: ['*'] }, 'deliberate']),
  defaultRoles: row(['staff'], 'serves', [['*'], 'deliberate']),
  quotas: row({}, 'deliberate', [{}, 'deliberate']),
  interceptors: row([], 'deliberate', [[], 'deliberate']),
  visitors: row(undefined, 'serves', [{}, 'deliberate']),
  origins: row(['https://app.example.org'], 'serves', [['https://example.org'], 'deliberate']),
  monitorToken: row('monitor', 'refuses', ['another', 'serves'], 'DECORAFT_MONITOR_TOKEN'),
  console: row(false, 'serves', ['open', 'serves'], 'DECORAFT_CONSOLE'),
  http: row(true, 'serves', [false, 'serves']),
  health: row(true, 'serves', [false, 'serves']),
  reflection: row(false, 'serves', [true, 'serves']),

  'backup.to': row(toUrl('backup'), 'refuses', [toUrl('elsewhere'), 'deliberate'], 'DECORAFT_BACKUP'),
  'backup.key': row('7c'.repeat(32), 'serves', ['5a'.repeat(32), 'serves'], 'DECORAFT_BACKUP_KEY'),
  'backup.retentionMs': row(2 ** 32, 'refuses', [2 ** 30, 'deliberate']),
  'backup.intervalMs': row(2_000, 'serves', [500, 'serves']),
  'backup.snapshotIntervalMs': row(2 ** 28, 'serves', [2 ** 27, 'serves']),
  'backup.maxBacklogBytes': row(2 ** 31, 'deliberate', [0, 'deliberate']),

  machines: row(createMachines(MACHINE), 'refuses', [createMachines('misspelled'), 'refuses']),
  membership: row(true, 'refuses', [false, 'refuses']),
  services: row({}, 'serves', [{}, 'serves']),
  groups: row(undefined, 'serves', [{ more: () => ({ machines: createMachines('more') }) }, 'serves']),
  'placement.zone': row('east', 'refuses', ['west', 'deliberate'], 'DECORAFT_ZONE'),
  'placement.replicas': row(5, 'deliberate', [3, 'deliberate']),
  'placement.replaceAfterMs': row(60_000, 'serves', [90_000, 'serves']),

  settings: row({ electionTicks: 3 }, 'deliberate', [{ maxHistoryMs: 2 ** 32 }, 'deliberate']),
  limits: row({ maxConnections: 100 }, 'deliberate', [{ maxConnections: 200 }, 'deliberate']),
  groupLimits: row({ sessions: 100 }, 'serves', [{ sessions: 200 }, 'serves']),
  segmentBytes: row(65_536, 'serves', [4_096, 'serves']),
  handleSignals: row(false, 'serves', [true, 'serves']),
  shutdownTimeoutMs: row(1_000, 'serves', [2_000, 'serves']),
  logger: row(noopLogger, 'serves', [{ log: () => undefined }, 'serves']),
  onFatal: row(expect.unreachable, 'serves', [expect.unreachable, 'serves']),
};

/** The variables without an option. A node reads only the first two. */
const VARIABLES: Readonly<Record<string, Row>> = {
  NODE_ENV: row('production', 'refuses', ['prod', 'refuses']),
  DECORAFT_WITHOUT: row(undefined, 'serves', ['backup,secret', 'serves']),
  DECORAFT_DEV_SERVER: row(undefined, 'serves', ['true', 'serves']),
  DECORAFT_ADDRESSES: row(undefined, 'serves', [other, 'serves']),
  DECORAFT_TOKEN: row(undefined, 'serves', ['token', 'serves']),
  DECORAFT_TLS_CA: row(undefined, 'serves', ['ca.pem', 'serves']),
  DECORAFT_TLS_CERT: row(undefined, 'serves', ['cert.pem', 'serves']),
  DECORAFT_TLS_KEY: row(undefined, 'serves', ['key.pem', 'serves']),
};

beforeAll(async () => {
  mkdirSync(host);
  process.chdir(host);
  const authority = await createAuthority(deriveKeys(secret));
  const { cert, key } = await authority.issue({ hosts: ['127.0.0.1'], nowMs: Date.now() });
  writeFileSync('cert.pem', cert);
  writeFileSync('key.pem', key);
  const node = await startWith({}, {});
  await count(node, 7, { secret });
  await until('the backup', () => listBackupFiles().some((path) => path.endsWith('.snapshot')));
  await node.close();
  cpSync(host, saved, { recursive: true });
});

beforeEach(() => {
  for (const name of readdirSync(host)) rmSync(name, { recursive: true });
  cpSync(saved, host, { recursive: true });
});

afterAll(() => {
  process.chdir(REPOSITORY);
  vi.unstubAllEnvs();
  rmSync(root, { recursive: true });
});

describe.each(Object.entries(OPTIONS))('the option %s', (name, { changed, removed, value }) => {
  if (value !== undefined) {
    it(`is removed: ${removed}`, () => check(removed, name, { [name]: undefined }));
    it('is misspelled: refuses', () => check('refuses', name, { [name]: undefined, [`${name}x`]: value }));
  }
  it(`is changed: ${changed[1]}`, () => check(changed[1], name, { [name]: changed[0] }));
});

const variableRows = [
  ...Object.entries(OPTIONS).flatMap(([option, each]) =>
    each.variable ? [{ ...each, name: each.variable, options: { [option]: undefined } }] : [],
  ),
  ...Object.entries(VARIABLES).map(([name, each]) => ({ ...each, name, options: {} })),
];

describe.each(variableRows)('the variable $name', ({ changed, name, options, removed, value }) => {
  const checkWith = (outcome: Outcome, variables: Variables): Promise<void> =>
    check(outcome, name, options, { [name]: undefined, ...variables });
  it(`is changed: ${changed[1]}`, () => checkWith(changed[1], { [name]: String(changed[0]) }));
  if (value === undefined) return;
  const text = typeof value === 'string' ? value : JSON.stringify(value);
  it('replaces its option: serves', () => checkWith('serves', { [name]: text }));
  it(`is removed: ${removed}`, () => checkWith(removed, {}));
  if (removed === 'refuses') {
    it('is empty: refuses', () => checkWith('refuses', { [name]: '' }));
    it('has a typo: refuses', () => checkWith('refuses', { [name.slice(1)]: text }));
  }
  it('has a byte order mark: refuses', () => checkWith('refuses', { [`\uFEFF${name}`]: text }));
  it('has a suffix: refuses', () => checkWith('refuses', { [`${name}_FILE`]: text }));
});

it('has a row for each option', async () => {
  const listKnown = async (prefix: string): Promise<readonly string[]> => {
    const message = await startWith({ [`${prefix}unknown`]: 1 }, {}).then(String, getErrorMessage);
    const names = /; use (.*)/.exec(message)![1]!.split(', ');
    return names.map((name) => prefix + name);
  };
  const known = [
    ...(await listKnown('')),
    ...(await listKnown('backup.')),
    ...(await listKnown('placement.')),
  ];
  expect([...Object.keys(OPTIONS), 'backup', 'placement'].toSorted()).toEqual(known.toSorted());
});

it('has a row for each variable that the sources name', () => {
  const paths = globSync('packages/*/src/**/*.ts', { cwd: REPOSITORY, absolute: true });
  const named = new Set(
    paths.flatMap((path) => readFileSync(path, 'utf8').match(/\bDECORAFT_[A-Z_]+/g) ?? []),
  );
  expect(OWN_VARIABLES).toEqual([...named].toSorted());
  expect(variableRows.map(({ name }) => name).toSorted()).toEqual([...OWN_VARIABLES, 'NODE_ENV']);
});

async function check(
  outcome: Outcome,
  name: string,
  options: object,
  variables: Variables = {},
): Promise<void> {
  if (outcome === 'deliberate') {
    const page = readFileSync(join(REPOSITORY, 'docs/operations/nodes.md'), 'utf8');
    expect(/^### Mistakes that a node cannot detect$[^#]*/m.exec(page)?.[0]).toContain(`\`${name}\``);
  } else if (outcome === 'refuses') {
    const starting = startWith(options, variables).then((node) => node.close());
    // An error may name the property of an option apart, as in `backup: to must be`, or name the missing machine.
    await expect(starting).rejects.toThrow(new RegExp(`${name.replace('.', '.+')}|machine ${MACHINE}`));
    expectSameDirectories();
  } else {
    await expectSafeService(await startWith(options, variables));
  }
}

async function expectSafeService(node: DecoraftNode): Promise<void> {
  try {
    expect(await count(node, 1, { secret })).toBe(8);
    await expect(count(node, 1)).rejects.toMatchObject({ code: 'Unauthenticated' });
    expect((await fetch(`http://${node.address}/metrics`)).status).toBe(401);
    expect(await node.monitor.collectMetrics()).toContain('decoraft_backup_age_seconds');
  } finally {
    await node.close();
  }
  expect(listBackupFiles().filter((path) => readFileSync(path).includes(MACHINE))).toEqual([]);
  expectSameDirectories();
}

/** The node has created no other directory, and still has its safeguards. */
function expectSameDirectories(): void {
  for (const path of ['.', 'volume/marks'])
    expect(readdirSync(join(host, path)).toSorted()).toEqual(readdirSync(join(saved, path)).toSorted());
}

function listBackupFiles(): readonly string[] {
  return globSync('backup/**', { cwd: host });
}

/** Starts the node with the values of the rows, except for these changes. */
function startWith(changes: object, variables: Variables): Promise<DecoraftNode> {
  const values = Object.fromEntries(Object.entries(OPTIONS).map(([name, { value }]) => [name, value]));
  const options: Record<string, unknown> = {};
  for (const [path, value] of Object.entries({ ...values, ...changes })) {
    const [name, property] = path.split('.') as [string, string?];
    options[name] = property ? { ...(options[name] as object), [property]: value } : value;
  }
  return start({ NODE_ENV: 'production', ...variables }, options);
}
