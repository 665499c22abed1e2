import type { Clock } from 'decoraft/internal/base';
import type { PageSelection } from 'decoraft/internal/dashboard';
import { Secret } from 'decoraft';
import { beforeAll, describe, expect, it } from 'vitest';
import { createDataBrowser } from '../../../packages/decoraft/src/toolkit/dashboard/data-browser.js';
import type { PageTable } from '../../../packages/decoraft/src/toolkit/dashboard/pages.js';
import { EntityLog } from '../state-machine/entities/entity-log.js';
import { Score } from '../state-machine/indexes/scores.js';
import { Customer } from '../state-machine/operator/generated/operations.js';
import { defineMigration } from '../../support/releases.js';

const INVOICES = ['things', 'u100', 'invoices'];
const CARDS = ['things', 'u100', 'cards'];

describe('a table of customers', () => {
  let log: EntityLog;
  const signUp = (key: string, name: string, email: string, joined = new Date(0)) =>
    log.call('signUp', key, { name, email, joined, plan: 'free', password: new Secret('hunter2') });

  beforeAll(() => {
    log = createLog(Customer);
    for (let at = 100; at < 700; at++) signUp(`u${at}`, 'Bob', `bob${at}@example.org`);
    signUp('u100', 'Ada', 'zoe@example.org', new Date('2030-01-31'));
    signUp('u200', 'Zoe', 'ada@example.org');
    for (const month of ['May', 'June', 'July']) log.call('bill', 'u100', `R-${month.at(-2)}`, 5, month);
    log.call('addCard', 'u100', 'visa', new Secret('4242'));
  });

  it('has a column for each field and table', async () => {
    const { columns, next, rows } = await read(log);
    expect(
      Object.values(columns)
        .map(({ title }) => title)
        .join(),
    ).toBe('Key,name,email,plan,joined,password,cards,invoices,Size');
    expect(rows[0]?.values).toMatchObject({ '.name': 'Ada', invoices: 'Table of 3' });
    expect(next).toBe('u149');
  });

  it.each<[Partial<PageSelection>, string]>([
    [{ search: 'ADA' }, 'u100,u200'],
    [{ search: 'ada', field: 'email' }, 'u200'],
    [{ search: '2030-01' }, 'u100'],
    [{ search: 'hunter2' }, ''],
    [{ search: 'u699', filter: 'u6' }, 'u699'],
    [{ index: 'byEmail', filter: 'zoe@' }, 'u100'],
    [{ index: 'byEmail', filter: '"zoe@"' }, ''],
    [{ index: 'byEmail', search: 'zoe' }, 'u200'],
    [{ index: 'byEmail', search: 'zoe', isReversed: true }, 'u100'],
    [{ path: INVOICES, isReversed: true }, '3,2,1'],
    [{ path: INVOICES, index: 'subject', filter: 'Ju' }, '3,2'],
    [{ path: INVOICES, search: 'june', field: 'lines' }, '2'],
    [{ path: CARDS, search: 'ada' }, '"visa"'],
    [{ path: CARDS, search: '4242' }, ''],
    [{ path: CARDS, index: 'digits', filter: '"4242"' }, ''],
  ])('selects by %j', async (selection, keys) => {
    expect((await read(log, selection)).rows.map(({ values }) => values['key']).join()).toBe(keys);
  });

  it.each(['', 'byEmail'])(
    'continues a search in the order "%s", and leaves the cache alone',
    async (index) => {
      log.replica.restore(log.replica.snapshot());
      const first = await read(log, { index, search: 'bob699' });
      expect(first).toMatchObject({ rows: [], scan: { count: 500 } });
      const second = await read(log, { index, search: 'bob699', after: first.next });
      expect(second).toMatchObject({
        rows: [{ path: ['things', 'u699'] }],
        scan: { count: 100 },
        next: undefined,
      });
      expect(log.status.awake).toBe(0);
    },
  );

  it('ends a request after 10 ms', async () => {
    expect(await read(log, {}, 4)).toMatchObject({ scan: { count: 3 }, next: 'u102' });
  });

  it('lists a huge entity without reading it', async () => {
    signUp('u700', 'x'.repeat(1_000_000), 'huge@example.org');
    const { rows } = await read(log, { filter: 'u7', search: 'anything' });
    expect(rows).toMatchObject([{ values: { problem: '1 MB is too large for a list; open the entity' } }]);
  });
});

it('reports an entity that cannot wake', async () => {
  class Picky extends Score {
    override migrate({ points }: { points: number[] }): object {
      if (points[0] === 1) throw new Error('too low');
      return {};
    }
  }
  defineMigration(Picky, Score);
  const log = createLog(Picky);
  log.deploy(Score);
  for (let at = 1; at <= 125; at++) log.call('add', `s${at}`, at);
  log.deploy(Picky);
  expect((await read(log, { search: '125' })).rows).toMatchObject([
    { values: { key: 's1', problem: expect.stringContaining('too low') } },
    { values: { key: 's125' } },
  ]);
});

function createLog(type: typeof Customer | typeof Score): EntityLog {
  return Object.assign(new EntityLog(type), { twin: undefined });
}

/** Makes one request, during which each item takes `itemMs`. */
async function read({ replica }: EntityLog, selection: Partial<PageSelection> = {}, itemMs = 0) {
  let readings = 0;
  const clock = { monotonicMs: () => itemMs * readings++ } as Clock;
  const { after, path = ['things'], search = '' } = selection;
  const page = await createDataBrowser(replica, clock).page!(
    {},
    { ...selection, after, path, search, limit: 50, nowMs: 0 },
  );
  const table: PageTable = page!.table!;
  return { ...table, facts: page!.facts };
}
