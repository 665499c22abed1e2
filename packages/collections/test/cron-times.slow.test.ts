import { CronExpressionParser } from 'cron-parser';
import { createTask, validate } from 'node-cron';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { createRandom, scaled } from '../../../test/support/seeds.js';
import { Cron } from '../src/client.js';
import { getNextDueMs } from '../src/cron/cron-times.js';
import { describeForeignSyntax } from '../src/cron/foreign-patterns.js';
import { runScenario } from './support/scenario.js';

const HOUR_MS = 3_600_000;
const random = createRandom();
const draw = (min: number, max: number): number => min + Math.floor(random() * (max - min + 1));
const pick = <Item>(first: Item, ...others: Item[]): Item => others[draw(0, others.length)] ?? first;

function listDue(
  pattern: string,
  timeZone: string,
  fromMs: number,
  count: number,
  toMs = Infinity,
): number[] {
  const times: number[] = [];
  while (times.length < count) {
    const dueMs = getNextDueMs({ pattern, timeZone }, times.at(-1) ?? fromMs) ?? Infinity;
    if (dueMs >= toMs) break;
    times.push(dueMs);
  }
  return times;
}

const show = (times: readonly number[]): string[] => times.map((timeMs) => new Date(timeMs).toISOString());

afterEach(() => void vi.useRealTimers());

it('a time zone may have a name of three letters, and needs Temporal unless it is UTC', () => {
  const getNoonMs = (timeZone: string) => getNextDueMs({ pattern: '0 12 * * *', timeZone }, 0);
  expect(getNoonMs('PST')).toBe(Date.UTC(1970, 0, 1, 20));
  vi.stubGlobal('Temporal', undefined);
  onTestFinished(() => void vi.unstubAllGlobals());
  expect(getNoonMs('UTC')).toBe(Date.UTC(1970, 0, 1, 12));
  expect(() => getNoonMs('Africa/Lome')).toThrow('lacks Temporal; use UTC, or an official build');
});

it('patterns and time zones are accepted as they come from configuration', () =>
  runScenario(async ({ client }) => {
    const cron = new Cron(client, 'cron');
    const patterns = [
      '0 0 L-3 * *',
      '0 9 * * Monday-Friday',
      '0 0 1 January,September *',
      '0 22-2 * * *',
      '0 0 * * FRI-MON',
      ' 0\t8  * * *\r\n',
      '@Midnight ',
      '0 0 12 ? * FRIL',
      '*/90 * * * *',
    ];
    for (const [at, pattern] of patterns.entries()) {
      const timeZone = ['', ' utc ', undefined, 'europe/berlin\n'][at % 4];
      await cron.schedule(`job-${at}`, pattern, { timeZone }, () => undefined).ready;
    }
    expect(await cron.status('job-0')).toMatchObject({ timeZone: 'UTC' });
    await cron.stop();
    expect(() => cron.schedule('unset', undefined as never, () => undefined)).toThrow('got undefined');
  }));

it.each([
  ['', 'expected 5 or 6 fields'],
  ['0 24 * * *', "'24' is not a valid hour"],
  ['*/0 * * * *', "'*/0' is not a valid minute"],
  ['0 0 0 * *', "'0' is not a valid day of the month"],
  ['0 0 L-31 * *', "'l-31' is not a valid day of the month"],
  ['0 0 * * Mondays', 'is not a valid weekday'],
  ['0 0 * * 1,', "'' is not a valid weekday"],
  ['@reboot', '@reboot'],
  ['H/15 * * * *', "'h/15' is not a valid minute"],
  ['0 8 * * ? 2030', "'2030' is not a valid weekday"],
  ['0 0 8 ? * L', "'l' is not a valid weekday"],
])('the pattern %j is refused', (pattern, message) => {
  expect(() => getNextDueMs({ pattern, timeZone: 'UTC' }, 0)).toThrow(message);
});

it.each([
  ['0 8 * * ? *', 'remove the year'],
  ['0 8 ? * 2 *', 'remove the year'],
  ['? ? * * *', "has a '?'"],
  ['0 0 ?/2 * *', "has a '?'"],
  ['0 15 10 ? * 6L *', 'has 7 fields'],
  ['0 15 10 ? * 6L', '1 is Sunday'],
  ['0 15 10 ? * 6#3', '1 is Sunday'],
  ['0 0 8 ? * MON-6', '1 is Sunday'],
  ['0 8 ? * 2', '1 is Sunday'],
  ['0 0 8 1-7 * MON', 'write + before the weekday'],
  ['0 8 */2 * MON', 'write + before the weekday'],
  ['0 0/15 * * * ?', "'0/15' without a range"],
  ['0 0 L-0 * *', 'write L'],
  ['0 0 * * 5#L', 'one weekday'],
  ['0 0 * * 1-5#2', 'one weekday'],
])('a new job cannot have the pattern %j', (pattern, message) => {
  expect(getNextDueMs({ pattern, timeZone: 'UTC' }, 0)).toBeDefined();
  expect(describeForeignSyntax(pattern)).toContain(message);
});

it.each([
  '0 0 13 * FRI',
  '0 0 8 1-7 * +MON',
  '0 0 8 * * ?',
  '0 0 8 ? * FRI#3',
  '0 0 8 ? * */2',
  '0 0 8 * * 2#3,5L',
  '5-59/15 9-17/2 LW JUL *',
])('a new job can have the pattern %j', (pattern) => {
  expect(getNextDueMs({ pattern, timeZone: 'UTC' }, 0)).toBeDefined();
  expect(describeForeignSyntax(pattern)).toBeUndefined();
});

it.each([
  ['0 0 13 * FRI', ['2030-01-04', '2030-01-11', '2030-01-13']],
  ['0 0 L-1 * 2#3', ['2030-01-15', '2030-01-30', '2030-02-19']],
  ['0 0 13 * +FRI', ['2030-09-13', '2030-12-13', '2031-06-13']],
  ['0 0 L-28 2 *', ['2032-02-01', '2036-02-01', '2040-02-01']],
  ['0 0 L-30 2 *', []],
  ['0 0 0 1 1 * 2031', ['2031-01-01']],
])('%s is due on %j', (pattern, days) => {
  expect(listDue(pattern, 'UTC', Date.UTC(2030, 0), 3)).toEqual(days.map((day) => Date.parse(day)));
});

it(
  'random patterns of node-cron have its due times, with + before the weekday',
  { tags: 'sampled' },
  async () => {
    const drawField = (min: number, max: number, names: string[], drawSpecial?: () => string): string => {
      const value = (): string => names[draw(0, 2 * names.length)] ?? `${draw(min, max)}`;
      const item = (): string =>
        pick(
          value,
          () => `${value()}-${value()}`,
          () => `${value()}-${value()}/${draw(1, 9)}`,
          () => `*/${draw(1, 70)}`,
          drawSpecial ?? value,
          drawSpecial ?? value,
        )();
      return random() < 0.3 ? '*' : Array.from({ length: draw(1, 3) }, item).join();
    };
    vi.useFakeTimers({ toFake: ['Date'] });
    let compared = 0;
    for (let round = 0; round < scaled(300); round++) {
      const time = `${pick('', '7 ', '50-5/9 ')}${drawField(0, 59, [])} ${drawField(0, 23, [])}`;
      const day = drawField(1, 31, [], () => pick('L', 'lw', `${draw(1, 31)}W`, `L-${draw(1, 30)}`));
      const month = drawField(1, 12, ['Feb', 'march', 'JULY', 'September', 'dec']);
      const weekday = drawField(0, 7, ['sun', 'Monday', 'WED', 'friday', 'Sat'], () =>
        pick(`${draw(0, 7)}L`, `${draw(0, 7)}#${draw(1, 5)}`, 'friL', 'Tuesday#2'),
      );
      // Few times a day make the search reach other months.
      const start = `${pick(time, '0 0', '59 59 23')} ${day} ${month}`;
      if (!validate(`${start} ${weekday}`)) continue;
      expect(describeForeignSyntax(`${start} +${weekday}`)).toBeUndefined();
      const fromMs = Date.UTC(2030, 0) + draw(0, 4 * 8_760) * HOUR_MS + draw(0, HOUR_MS);
      vi.setSystemTime(fromMs);
      const task = createTask(`${start} ${weekday}`, () => undefined, { timezone: 'UTC' });
      const ours = listDue(`${start} +${weekday}`, 'UTC', fromMs, 6);
      if (ours.length === 0)
        expect(() => task.getNextRuns(1), `${start} ${weekday}`).toThrow('Could not find');
      // node-cron searches for 100 years.
      else expect(show(ours), `${start} ${weekday}`).toEqual(show(task.getNextRuns(6).map(Number)));
      await task.destroy();
      compared++;
    }
    expect(compared).toBeGreaterThan(scaled(250));
  },
);

/** Clock changes: by an hour, half an hour, two hours and a day; at night and at midnight. */
const CHANGES = [
  'Europe/Berlin 2024-03-31T01:00Z',
  'Europe/Berlin 2024-10-27T01:00Z',
  'America/New_York 2024-03-10T07:00Z',
  'America/New_York 2024-11-03T06:00Z',
  'America/Santiago 2024-09-08T04:00Z',
  'America/Santiago 2024-04-07T03:00Z',
  'America/Havana 2024-03-10T05:00Z',
  'America/Havana 2024-11-03T05:00Z',
  'Australia/Lord_Howe 2024-10-05T15:30Z',
  'Australia/Lord_Howe 2024-04-06T15:00Z',
  'Pacific/Chatham 2024-09-28T14:00Z',
  'Pacific/Chatham 2024-04-06T14:00Z',
  'Antarctica/Troll 2024-03-31T01:00Z',
  'Antarctica/Troll 2024-10-27T01:00Z',
  'America/Nuuk 2024-03-31T01:00Z',
  'Pacific/Apia 2011-12-30T10:00Z',
];

function drawPattern(): { pattern: string; isEveryHour: boolean } {
  const minutes = pick('0', '30', '45', '*/15', '0,30', '15-45/15');
  const hours = pick('*', '0-23', '*/2', '0-3', '2,14', '1,2,3', '23', `${draw(0, 3)}`, `${draw(0, 23)}`);
  const days = pick('* * *', '* * *', '* * 0', '* * 1-6', '1-15 * 6', 'L * *');
  return { pattern: `${minutes} ${hours} ${days}`, isEveryHour: hours === '*' || hours === '0-23' };
}

function listWithCronParser(pattern: string, tz: string, fromMs: number, toMs: number): number[] {
  const parsed = CronExpressionParser.parse(pattern, { tz, currentDate: fromMs });
  const times: number[] = [];
  for (let dueMs = parsed.next().getTime(); dueMs < toMs; dueMs = parsed.next().getTime()) times.push(dueMs);
  return times;
}

it.each(CHANGES)(
  'random patterns follow a wall clock that is read every 15 minutes: %s',
  { tags: 'sampled' },
  (text) => {
    const [timeZone = '', change = ''] = text.split(' ');
    const format = new Intl.DateTimeFormat('sv', { timeZone, dateStyle: 'short', timeStyle: 'short' });
    const clock = Array.from({ length: 400 }, (_, at) => {
      const timeMs = Date.parse(change) + ((at - 200) * HOUR_MS) / 4;
      return { timeMs, wallMs: Date.parse(`${format.format(timeMs)}Z`) };
    });
    const [first = { timeMs: 0, wallMs: 0 }, ...ticks] = clock;
    const endMs = first.timeMs + 100 * HOUR_MS;
    expect(clock[200]?.wallMs).not.toBe((clock[199]?.wallMs ?? 0) + HOUR_MS / 4);

    for (let round = 0; round < scaled(12); round++) {
      const { isEveryHour, pattern } = drawPattern();
      const walls = listWithCronParser(pattern, 'UTC', first.wallMs, first.wallMs + 130 * HOUR_MS);
      const due = isEveryHour
        ? ticks.filter(({ wallMs }) => walls.includes(wallMs))
        : [...new Set(walls.flatMap((dueMs) => ticks.find(({ wallMs }) => wallMs >= dueMs) ?? []))];
      const expected = due.map(({ timeMs }) => timeMs);
      expect(show(listDue(pattern, timeZone, first.timeMs, Infinity, endMs)), pattern).toEqual(
        show(expected),
      );
      // A process that starts during the change finds the same times.
      for (const { timeMs } of clock.slice(194, 210)) {
        const fromMs = timeMs + pick(-1, 0, 1, draw(0, HOUR_MS / 4));
        const nextMs = expected.find((dueMs) => dueMs > fromMs);
        expect(listDue(pattern, timeZone, fromMs, 1, endMs)[0], `${pattern} after ${fromMs}`).toBe(nextMs);
      }
    }
  },
);

// cron-parser throws where the clock is set back by half an hour, or at a quarter to the hour. It skips a
// whole day that lacks its last hour.
it.each(CHANGES.filter((text) => !/2024-04-06|Nuuk/.test(text)))(
  'random patterns have the due times of cron-parser: %s',
  (text) => {
    const [timeZone = '', change = ''] = text.split(' ');
    const changeMs = Date.parse(change);
    // It postpones or drops skipped times, and repeats some at midnight or in a change of two hours.
    const isOrdinary = /Berlin 2024-10|York 2024-11/.test(text);
    const isComparable = (timeMs: number): boolean => isOrdinary || Math.abs(timeMs - changeMs) > 2 * HOUR_MS;
    for (let round = 0; round < scaled(8); round++) {
      const { pattern } = drawPattern();
      const fromMs = changeMs - draw(3, 48) * HOUR_MS - draw(0, HOUR_MS);
      const toMs = changeMs + 48 * HOUR_MS;
      const ours = listDue(pattern, timeZone, fromMs, Infinity, toMs).filter(isComparable);
      const theirs = listWithCronParser(pattern, timeZone, fromMs, toMs).filter(isComparable);
      expect(show(ours), `${pattern} after ${fromMs}`).toEqual(show(theirs));
    }
  },
);
