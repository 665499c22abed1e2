/**
 * Each change of a type that `decoraft check` calls safe, in each kind of call, with either side deployed first.
 * A value arrives as it was sent, or the call fails and says whether it may have run.
 */
import { type Cluster, DecoraftError } from 'decoraft/client';
import { copyData } from 'decoraft/internal/base';
import { findCallDifferences, parseTable, type ServiceTable } from 'decoraft/internal/protocol';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { VirtualCluster } from '../../../support/virtual-cluster.js';
import { type Build, createBuild, KINDS, type Kind, type Types } from './typed-builds.js';

interface Change {
  readonly name: string;
  readonly before: Types;
  readonly after: Types;
  /** Arguments that both builds declare. */
  readonly common: readonly unknown[];
  /** Arguments that only the new build declares. */
  readonly added?: readonly unknown[];
  /** Whether the old types would accept `added` without some of its properties. */
  readonly addsProperty?: true;
  /** The result of the old build and of the new one. */
  readonly results?: readonly [before: unknown, after: unknown];
  /** Whether the old build has results that a new client cannot take. */
  readonly narrowsResult?: true;
}

const EDIT = '{ text: string }';
const CONDITIONAL = '{ text: string; ifVersion?: number }';
const edit = { text: 'a' };
const conditional = { text: 'a', ifVersion: 3 };

const widen = (name: string, types: readonly [string, string], common: unknown, added: unknown): Change => ({
  name,
  before: { parameters: [types[0]] },
  after: { parameters: [types[1]] },
  common: [common],
  added: [added],
});

/** Puts the changed object into a container. */
const addProperty = (place: string, type: string, wrap: (value: object) => unknown): Change => ({
  ...widen(
    `a property is added ${place}`,
    [type.replace('T', EDIT), type.replace('T', CONDITIONAL)],
    wrap(edit),
    wrap(conditional),
  ),
  addsProperty: true,
});

const changeResult = (
  name: string,
  types: readonly [string, string],
  results: Change['results'],
): Change => ({
  name,
  before: { parameters: [EDIT], result: types[0] },
  after: { parameters: [EDIT], result: types[1] },
  common: [edit],
  results: results!,
});

const CHANGES: readonly Change[] = [
  addProperty('to an argument', 'T', (value) => value),
  addProperty('to a property', '{ edit: T }', (value) => ({ edit: value })),
  addProperty('in an array', 'T[]', (value) => [edit, value]),
  addProperty('in a tuple', '[number, T]', (value) => [1, value]),
  addProperty('in a record', 'Record<string, T>', (value) => ({ first: value })),
  addProperty('in a Set', 'Set<T>', (value) => new Set([value])),
  addProperty('to the values of a Map', 'Map<string, T>', (value) => new Map([['first', value]])),
  addProperty('to the keys of a Map', 'Map<T, number>', (value) => new Map([[value, 1]])),
  addProperty('to an option of a union', 'T | { id: number } | null', (value) => value),
  widen('an object becomes a record', [EDIT, 'Record<string, string>'], edit, { ...edit, by: 'b' }),
  widen('an object becomes unknown', [EDIT, 'unknown'], edit, conditional),
  widen('a property becomes optional', [EDIT, '{ text?: string }'], edit, {}),
  widen(
    'a property is added, and another becomes optional',
    [EDIT, '{ text?: string; ifVersion?: number }'],
    edit,
    conditional,
  ),
  widen('a property takes another type', [EDIT, '{ text: string | null }'], edit, { text: null }),
  widen('a union gains a literal', ['"b" | "c"', '"a" | "b" | "c"'], 'b', 'a'),
  widen('a union gains an object', [`${EDIT} | null`, `${EDIT} | { id: number } | null`], edit, { id: 1 }),
  widen('a literal becomes a string', ['"a"', 'string'], 'a', 'b'),
  widen('a template becomes a string', ['`id-${number}`', 'string'], 'id-1', 'b'),
  widen(
    'a tuple gains an optional element',
    ['[Date]', '[Date, Uint8Array?]'],
    [new Date(5)],
    [new Date(5), Uint8Array.of(1)],
  ),
  widen('a tuple becomes an array', ['[bigint]', 'bigint[]'], [1n], [1n, 2n]),
  {
    name: 'an optional parameter is added',
    before: { parameters: ['string[]'] },
    after: { parameters: ['string[]', 'number?'] },
    common: [['a']],
    added: [['a'], 3],
  },
  {
    name: 'a rest parameter is added',
    before: { parameters: ['string[]'] },
    after: { parameters: ['string[]', '...number[]'] },
    common: [['a']],
    added: [['a'], 3, 4],
  },
  {
    name: 'a parameter becomes optional',
    before: { parameters: [EDIT] },
    after: { parameters: [`${EDIT}?`] },
    common: [edit],
    added: [undefined],
  },
  changeResult('a result gains an optional property', [EDIT, CONDITIONAL], [edit, conditional]),
  changeResult('a result loses an optional property', [CONDITIONAL, EDIT], [conditional, edit]),
  {
    ...changeResult(
      'a result gains a required property',
      [EDIT, '{ text: string; ifVersion: number }'],
      [edit, conditional],
    ),
    narrowsResult: true,
  },
  {
    ...changeResult('a result loses an option', ['string | null', 'string'], [null, 'a']),
    narrowsResult: true,
  },
];

const cluster = new VirtualCluster();
const builds = CHANGES.map(({ after, before, results }, at) => ({
  older: createBuild(`older${at}`, before, results?.[0]),
  newer: createBuild(`newer${at}`, after, results?.[1]),
}));
let connection: Cluster;

beforeAll(async () => {
  const all = builds.flatMap(({ newer, older }) => [older, newer]);
  await cluster.startNode('a', {
    peers: { a: cluster.address('a') },
    machines: Object.fromEntries(all.map(({ Machine, name }) => [name, new Machine()])),
    services: Object.fromEntries(all.map(({ name, service }) => [name, service])),
  });
  connection = await cluster.connect({}, [cluster.address('a')]);
});

afterAll(() => cluster.close());

/** Changes every object within a value, as a caller does that reuses its buffers. */
function spoil(value: unknown): void {
  if (typeof value !== 'object' || value === null) return;
  if (value instanceof Date) value.setTime(0);
  else if (value instanceof Uint8Array) value.fill(0);
  else if (value instanceof Map || value instanceof Set) value.clear();
  else if (Array.isArray(value)) for (const item of value.splice(0)) spoil(item);
  else for (const name of Object.keys(value)) Reflect.deleteProperty(value, name);
}

/** Returns the result or the error of a call, and the arguments with which the method has run. */
async function call(kind: Kind, client: Build, node: Build, args: readonly unknown[]) {
  const given = copyData(args);
  const pending = client.call(connection, node, kind, given, args);
  for (const argument of given) spoil(argument);
  const outcome = await cluster.during(
    pending.then(
      (result) => ({ result }),
      (thrown: unknown) => {
        const { cause, code, mayHaveHappened } = DecoraftError.from(thrown);
        return { code, mayHaveHappened, ...(mayHaveHappened && { cause: (cause as DecoraftError).code }) };
      },
    ),
  );
  return { ...outcome, ...node.takeRuns() };
}

const REFUSED = { code: 'SchemaMismatch', mayHaveHappened: false, hasStarted: false, received: [] };
const INTERRUPTED = {
  code: 'Indeterminate',
  cause: 'SchemaMismatch',
  mayHaveHappened: true,
  hasStarted: true,
  received: [],
};

describe.each(CHANGES.map((change, at) => ({ ...change, ...builds[at]! })))('if $name', (change) => {
  const { added, addsProperty, after, common, narrowsResult, newer, older } = change;
  const arrives = (node: Build, args: readonly unknown[]) => ({
    result: node.result,
    hasStarted: true,
    received: [args],
  });
  // The parameters of an event cannot be optional.
  const kinds = KINDS.filter((kind) => kind !== 'event' || !/\?$|\.\.\./.test(after.parameters.join()));

  it('`decoraft check` finds no difference that breaks clients', () => {
    const [before, now] = [older, newer].map(({ serviceTable }) => {
      const { methods, types } = parseTable(serviceTable) as ServiceTable;
      return { operation: methods[0]!, types };
    });
    expect(findCallDifferences(before!, now!)).toEqual([]);
  });

  it('a new node serves an old client', async () => {
    for (const kind of kinds)
      expect(await call(kind, older, newer, common), kind).toEqual(arrives(newer, common));
  });

  it('an old node serves a new client, or refuses what it would not understand', async () => {
    for (const kind of kinds) {
      const sendsItems = kind === 'sent items' || kind === 'exchanged items';
      // Other differences between the types of items are found before the method starts.
      const isRefused = narrowsResult ?? (sendsItems && added && !addsProperty);
      expect(await call(kind, newer, older, common), kind).toEqual(
        isRefused ? REFUSED : arrives(older, common),
      );
      if (!added) continue;
      const failure = sendsItems && addsProperty ? INTERRUPTED : REFUSED;
      expect(await call(kind, newer, older, added), kind).toEqual(failure);
      expect(await call(kind, newer, newer, added), kind).toEqual(arrives(newer, added));
    }
  });
});

it.for(KINDS)('a new property that is undefined does not need a new node: %s', async (kind) => {
  const { newer, older } = builds[0]!;
  const { received } = await call(kind, newer, older, [{ ...edit, ifVersion: undefined }]);
  expect(received).toEqual([[edit]]);
});

it.for(KINDS.filter((kind) => kind !== 'event'))(
  'a new node does not receive a property that an old client has not declared: %s',
  async (kind) => {
    const { newer, older } = builds[0]!;
    expect((await call(kind, older, newer, [conditional])).received).toEqual([[edit]]);
  },
);

it('a callback subscribes again with the arguments of its call', async () => {
  const { older } = builds[0]!;
  const own = await cluster.connect({}, [cluster.address('a')]);
  const reused = { ...edit };
  let count = 0;
  const stop = await cluster.during(older.listen(own, [reused], () => (count += 1)));
  let gaps = 0;
  stop.onGap(() => void (gaps += 1));
  spoil(reused);
  const { commands } = own.root;
  commands.expireSession(commands.session!, new DecoraftError('SessionExpired', 'by the test'));
  await cluster.until('the callback has subscribed again', () => gaps > 0);
  await call('event', older, older, [edit]);
  await cluster.until('the event arrives', () => count === 1);
});
