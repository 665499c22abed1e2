/** The newest built-ins in a release: their results, and what the state does with their values. */
import type { Replica } from 'decoraft/internal/state-machine';
import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { CollectionHandler } from '../../../packages/decoraft/src/toolkit/state-machine/fields/proxies/collections.js';
import { openReplica } from '../../semantics/rules/recording.js';
import { FAST_OPTIONS } from '../../support/fast-tsconfig.js';
import { SharedLog, view } from '../../toolkit/state-machine/nested/support.js';
import { Project } from '../project.js';
import { releaseExport } from '../released-function.js';

const SET_METHODS = [
  ...'difference intersection symmetricDifference union'.split(' '),
  ...'isDisjointFrom isSubsetOf isSupersetOf'.split(' '),
];

const FILES = {
  'tsconfig.json': JSON.stringify({ compilerOptions: { ...FAST_OPTIONS, lib: ['esnext'], types: ['node'] } }),
  'texts.js': `export const format = (date) => {
  const start = date.toTemporalInstant().toZonedDateTimeISO('UTC');
  const values = [start.toInstant(), start, start.toPlainDate(), start.toPlainDateTime(), start.toPlainTime(), Temporal.Duration.from('PT1H')];
  return [...values.map((value) => value.toLocaleString()), start.toInstant().toLocaleString('de', { timeZone: 'Asia/Tokyo' })];
};
export const combine = (set, method, other) => { const result = set[method](other); return result instanceof Set ? [...result] : result; };
export const toRawJson = (text) => JSON.rawJSON(text);`,
  'texts.d.ts': `export const format: (date: Date) => string[], toRawJson: (text: string) => unknown;
export const combine: (set: Set<number>, method: string, other: ReadonlySetLike<number>) => number[] | boolean;`,
  'plan.machine.ts': `import { cmd, qry, StateMachine, table } from 'decoraft';
import crypto from 'node:crypto';
import * as wholeCrypto from 'node:crypto';
import util, { styleText } from 'node:util';
import { combine, format, toRawJson } from './texts.js';
const getGrace = () => Temporal.Duration.from({ months: 1 });
export class Plan extends StateMachine {
  static override readonly access = () => true;
  private anything: unknown;
  private lists = new Map<string | number, string[]>();
  private numbers = new Set<number>();
  private readonly rows = table<string, unknown>();
  @cmd renew(day: string | { year: number; month: number; day: number; calendar?: string }): string { return Temporal.PlainDate.from(day).add(getGrace()).toString(); }
  @cmd readClock(): string[] {
    const { Now } = Temporal;
    return [Now.instant(), Now.zonedDateTimeISO(), Now.plainDateTimeISO(), Now.plainDateISO(), Now.plainTimeISO('+02:00'), Now.timeZoneId()].map(String);
  }
  @qry show(date: Date): string[] { return format(date); }
  @cmd style(): string[] { return [styleText('red', 'a'), styleText('red', 'a', { validateStream: false })]; }
  @cmd print(): string { this.numbers.add(1); this.lists.set('a', ['b']); return util.format('%s %O', this.numbers, this.lists); }
  @cmd storeIterator(): void { this.anything = this.numbers.values(); }
  @cmd createIds(): string[] { return [crypto.randomUUIDv7(), wholeCrypto.randomUUIDv7()]; }
  @cmd hash(text: string): string { return crypto.createHash('sha256').update(text).digest('hex'); }
  @cmd store(kind: string, place: string): void {
    const value = { id: kind === 'raw' ? toRawJson('12345678901234567890') : Temporal.PlainDate.from('2030-01-01') };
    if (place === 'row') this.rows.set('a', value);
    else this.anything = value;
  }
  @cmd visit(key: string | number, name: string): number {
    console.debug('visit');
    const count = this.lists.getOrInsert(key, []).push(name);
    if (name === 'nobody') throw new Error('no name');
    return count;
  }
  @cmd visitAgain(key: string): string[] {
    this.lists.delete(key);
    return this.lists.getOrInsertComputed(key, (missing) => (this.lists.set(key, ['inner']), [String(missing)]));
  }
  @qry getLists(): Map<string | number, string[]> { return this.lists; }
  @cmd setNumbers(numbers: number[]): void { this.numbers = new Set(numbers); }
  @cmd combine(method: string, other: number[], removed: number): number[] | boolean {
    this.numbers.delete(removed);
    return combine(this.numbers, method, new Set(other));
  }
  @qry hasAll(other: number[]): boolean { return this.numbers.isSupersetOf(new Set(other)); }
}`,
  'program.ts': `import { entities } from 'decoraft/server';
import { Plan } from './generated/operations.js';
export const createMachines = () => ({ plans: entities(Plan) });`,
  'main.js': `import { entities } from 'decoraft/server';
import { loadRelease, testMachine } from 'decoraft/testing';
import { Plan } from './generated/operations.js';
import { format } from './texts.js';
const plan = testMachine(entities(loadRelease(Plan, 1))).get('a');
const attempt = (call) => { try { return call(); } catch ({ code, message }) { return code + ' ' + message; } };
const refusals = ['raw', 'day'].flatMap((kind) => ['field', 'row'].map((place) => attempt(() => plan.store(kind, place))));
refusals.push(attempt(plan.storeIterator));
console.log(JSON.stringify({ shown: plan.show(new Date(0)), own: format(new Date(0)), clock: plan.readClock(), styled: plan.style(), ids: plan.createIds(), refusals }));`,
};

type Report = Record<'clock' | 'ids' | 'own' | 'refusals' | 'shown' | 'styled', string[]>;

const project = new Project(FILES);
let home: Report;
let abroad: Report;
let replica: Replica;
let log: SharedLog;

function report(env: object): Report {
  const options = { cwd: project.root, env: { ...process.env, ...env }, timeout: 100_000 };
  return JSON.parse(
    execFileSync(process.execPath, ['--import=tsx', 'main.js'], options).toString(),
  ) as Report;
}

beforeAll(async () => {
  await project.decoraft('release');
  home = report({ TZ: 'UTC', LC_ALL: 'en_US.UTF-8', FORCE_COLOR: '0' });
  abroad = report({ TZ: 'Asia/Kolkata', LC_ALL: 'de_DE.UTF-8', FORCE_COLOR: '1', NO_COLOR: undefined });
  replica = await openReplica(project, 'first');
  log = new SharedLog([replica]);
});

afterAll(() => project.remove());

describe('Temporal', () => {
  it('computes with dates', () => {
    expect(log.call('plans.renew', 'a', '2030-01-31')).toBe('2030-02-28');
  });

  it('refuses an input that chooses another calendar, which the program may still read', () => {
    expect(log.call('plans.renew', 'a', '2030-01-31[u-ca=iso8601]')).toBe('2030-02-28');
    expect(log.call('plans.renew', 'a', '2030-01-31[u-ca=chinese]')).toBe('CommandRejected');
    const day = { year: 2030, month: 1, day: 1 };
    expect(log.call('plans.renew', 'a', day)).toBe('2030-02-01');
    expect(log.call('plans.renew', 'a', { ...day, calendar: 'chinese' })).toBe('CommandRejected');
    expect(Temporal.PlainDate.from('2030-01-31[u-ca=chinese]').calendarId).toBe('chinese');
  });

  it('has the time of the command, in UTC', () => {
    const midnight = '2030-01-01T00:00:00';
    const expected = [`${midnight}Z`, `${midnight}+00:00[UTC]`, midnight, '2030-01-01', '02:00:00', 'UTC'];
    expect(abroad.clock).toEqual(expected);
  });

  it('formats as in a process with UTC and en-US, while the program keeps its own', () => {
    expect(abroad.shown).toEqual(home.own);
    expect(abroad.own[0]).toBe('1.1.1970, 05:30:00');
  });

  it('cannot be stored, and the refusal says to store the text', () => {
    for (const refusal of home.refusals.slice(2, 4))
      expect(refusal).toMatch(
        /InvalidArgument: Plan.* cannot store a Temporal.PlainDate under "id"; store the text/,
      );
  });

  it('is required of the engine that loads a release with it', () => {
    const args = ['--no-harmony-temporal', '--import=tsx', 'main.js'];
    const { stderr } = spawnSync(process.execPath, args, { cwd: project.root, encoding: 'utf8' });
    expect(stderr).toContain('release 1 names Temporal, which this JavaScript engine lacks');
  });

  it('has no clock at the top level of a module', () => {
    const main = 'export const start = Temporal.Now.instant();';
    expect(() => releaseExport({ 'main.js': main }, 'main.js', 'start')).toThrow('depends on the time');
  });
});

it('raw JSON cannot be stored, because its copy would give other JSON', () => {
  for (const refusal of home.refusals.slice(0, 2))
    expect(refusal).toMatch(/InvalidArgument: Plan.* cannot store raw JSON under "id"; store its text/);
});

it('a stored iterator is refused with the way to its values', () => {
  expect(home.refusals[4]).toContain('an iterator under "anything"; store the result of its toArray()');
});

it('util.format shows the values of the state, and not their proxies', () => {
  expect(log.call('plans.print', 'printed')).toBe("Set(1) { 1 } Map(1) { 'a' => [ 'b' ] }");
});

it('a styled text does not depend on the terminal', () => {
  expect(home.styled).toEqual(['a', '\u001B[31ma\u001B[39m']);
  expect(abroad.styled).toEqual(home.styled);
});

it('a whole import of node:crypto hashes, and makes IDs from the time and the seed of the command', () => {
  expect(log.call('plans.hash', 'a', 'hello')).toBe(createHash('sha256').update('hello').digest('hex'));
  expect(abroad.ids).toEqual(home.ids);
  expect(new Set(home.ids).size).toBe(2);
  for (const id of home.ids) expect(id).toMatch(/^01b8dac5-b400-7[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/);
});

it('getOrInsert runs once, without a copy of the state, and a failed command undoes it', () => {
  const debug = vi.spyOn(console, 'debug').mockImplementation(() => undefined);
  onTestFinished(() => debug.mockRestore());
  const visit = (key: string | number, name: string) => log.call('plans.visit', 'lists', key, name);
  const counts = [visit('a', 'ada'), visit('a', 'bob'), visit(-0, 'eve'), visit('b', 'nobody')];
  expect(counts).toEqual([1, 2, 1, 'CommandRejected']);
  expect(debug).toHaveBeenCalledTimes(4);
  expect(log.call('plans.visitAgain', 'lists', 'a')).toEqual(['a']);
  expect([...(log.query('plans.getLists', 'lists') as Map<unknown, unknown>)]).toEqual([
    [0, ['eve']],
    ['a', ['a']],
  ]);
});

describe('the methods of a stored Set', () => {
  it.each(SET_METHODS)('%s gives the native result, in the native order', (method) => {
    for (const other of [[], [3, 1], [9], [3, 2, 1], [4, 3, 2, 1], [9, 4, 3, 2, 1]]) {
      log.call('plans.setNumbers', 'sets', [1, 2, 3, 4]);
      const native: unknown = Reflect.get(Set.prototype, method).call(new Set([1, 3, 4]), new Set(other));
      const expected = native instanceof Set ? [...native] : native;
      expect(log.call('plans.combine', 'sets', method, other, 2), String(other)).toEqual(expected);
    }
  });

  it('visit no element of a large Set for a small argument', () => {
    log.call('plans.setNumbers', 'large', [...Array(1_000).keys()]);
    const showKey = vi.spyOn(CollectionHandler.prototype, 'showKey');
    onTestFinished(() => showKey.mockRestore());
    const methods = ['intersection', 'isDisjointFrom', 'isSubsetOf', 'isSupersetOf'];
    const results = methods.map((method) => log.call('plans.combine', 'large', method, [7, 5], -1));
    expect(results).toEqual([[7, 5], false, false, true]);
    expect(showKey).not.toHaveBeenCalled();
  });

  it('keep a live query current', () => {
    log.call('plans.setNumbers', 'live', [1, 2, 3]);
    const live = view(replica, 'ada', 'plans.hasAll', ['live', [2]]);
    expect(live.read()).toBe(true);
    log.call('plans.combine', 'live', 'union', [], 2);
    expect(live.read()).toBe(false);
    live.leave();
  });
});
