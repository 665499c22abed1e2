/** If code has no clock or no random numbers, no result may depend on them. Reading them must still work. */
import type { StateMachine } from 'decoraft';
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { VirtualCluster } from '../support/virtual-cluster.js';
import { buildProgram, createLibrary, deploy, type Program } from './deployment.js';
import { Project } from './project.js';
import { releaseExport } from './released-function.js';

const DUE = '2031-03-12T09:30';
const CLOCK = 'depends on the time, but has no clock; read the time in a command';
const RANDOM = 'depends on random numbers, but has none; draw them in a command';

/** Expressions over the text `due`, whose results are strings. */
const WORKING = {
  parsed: ['DateTime.fromISO(due).toISO()', '2031-03-12T09:30:00.000+00:00'],
  zoned: ["DateTime.fromISO(due, { zone: 'Europe/Berlin' }).toUTC().toISO()", '2031-03-12T08:30:00.000Z'],
  elapsed: ['String(performance.now() - performance.now())', '0'],
  shuffled: ["[...'cab'].sort(() => Math.random() - 0.5).sort().join('')", 'abc'],
} as const;
const FAILING = {
  now: ['DateTime.now().toISO()', CLOCK],
  year: ['String(DateTime.now().year)', CLOCK],
  weekday: ['String(DateTime.now().weekday)', CLOCK],
  weekend: ['String(DateTime.now().isWeekend)', CLOCK],
  overdue: ['String(DateTime.fromISO(due) < DateTime.now())', CLOCK],
  today: [
    "String(DateTime.fromISO(due, { zone: 'America/New_York' }).hasSame(DateTime.now(), 'day'))",
    CLOCK,
  ],
  soon: ["String(Math.ceil(DateTime.fromISO(due).diffNow('weeks').weeks) === 1)", CLOCK],
  withoutDay: ['DateTime.fromISO(due.slice(11)).toISO()', CLOCK],
  repeatedHour: ["DateTime.fromISO('2031-10-26T02:30', { zone: 'Europe/Berlin' }).toISO()", CLOCK],
  caught: ["(() => { try { return Date(); } catch { return 'none'; } })()", CLOCK],
  throwsLater: ["(() => { if (new Date() > new Date(due)) throw new Error('late'); return ''; })()", CLOCK],
  performance: ['String(performance.now())', CLOCK],
  intl: ['new Intl.DateTimeFormat().format()', CLOCK],
  random: ['String(Math.random())', RANDOM],
  rareChance: ['String(Math.random() < 0.001)', RANDOM],
  fallback: [
    '(() => { try { return crypto.randomUUID(); } catch { return String(Math.random()); } })()',
    RANDOM,
  ],
} as const;

/** The generator refuses the clock in the files of the user, but cannot look into a package. */
const LIBRARY = createLibrary(
  'derived',
  `import { DateTime } from 'luxon';
const ALL = { ${Object.entries({ ...WORKING, ...FAILING })
    .map(([name, [code]]) => `${name}: (due) => ${code}`)
    .join()} };
export const derive = (name, due) => ALL[name](due);`,
  'export function derive(name: string, due: string): string;',
);

describe('while a release loads', () => {
  function load(top: string, members = ''): new () => StateMachine {
    const main = `import { cmd, StateMachine } from 'decoraft';
import { DateTime } from 'luxon';
import { derive } from 'derived';
import * as started from 'started';
const due = '${DUE}';
${top}
export class Main extends StateMachine { ${members} }`;
    const started = createLibrary(
      'started',
      `const startMs = Date.now();
export const year = new Date(startMs).getFullYear();
export const getUptimeMs = () => Date.now() - startMs;
export class Generator { seed = Math.random(); }`,
      '',
    );
    return releaseExport({ ...LIBRARY, ...started, 'src/main.ts': main }, 'src/main.ts', 'Main') as never;
  }

  it('values and fields may read the clock and draw numbers, if they do not depend on them', () => {
    const type = load(
      `const START = DateTime.fromISO(due, { zone: 'Europe/Berlin' });
const ALL = ${JSON.stringify(Object.keys(WORKING))}.map((name) => derive(name, due));
const generator = new started.Generator();
const FAILURE = new Error('a constant');`,
      "values = [START.hour, derive('parsed', due), ...ALL];",
    );
    const expected = Object.values(WORKING).map(([, result]) => result);
    expect(entities(type)).toMatchObject({ values: [9, WORKING.parsed[1], ...expected] });
  });

  it.each([
    ['const VALUE = DateTime.now().year;', `VALUE of src/main.ts ${CLOCK}`],
    ['const VALUE = { times: new Map([[1, DateTime.now()]]) };', `VALUE of src/main.ts ${CLOCK}`],
    ['let VALUE; if (DateTime.now().weekday === 2) VALUE = 1;', CLOCK],
    ['const VALUE = started.year;', `VALUE of src/main.ts ${CLOCK}`],
    ["const VALUE = [derive('random', due)];", `VALUE of src/main.ts ${RANDOM}`],
    [
      'class Other extends StateMachine { static year = DateTime.now().year; }',
      `Other.year of src/main.ts ${CLOCK}`,
    ],
    [
      '// decoraft-keep-loaded: a mistake\nconst isNew = ((now) => (date) => date > now)(DateTime.now());',
      'isNew of src/main.ts reads the clock while it loads, so it cannot stay loaded',
    ],
  ])('a top-level value that depends on them is refused: %s', (top, message) => {
    expect(() => load(top)).toThrow(message);
  });

  it.each([
    ['DateTime.now().toMillis()', CLOCK],
    ['DateTime.now().weekday === 5', CLOCK],
    ["new Set([derive('random', due)])", RANDOM],
  ])('a field that depends on them is refused: %s', (value, message) => {
    const type = load('', `value = ${value};`);
    expect(() => entities(type)).toThrow(`the constructor of Main ${message}`);
  });
});

it('`decoraft release` refuses a field or a constant that depends on the clock, with its line', async () => {
  const other = new Project({
    'order.machine.ts': `import { cmd, StateMachine } from 'decoraft';
// @ts-ignore -- It has no types.
import { DateTime } from 'luxon';
const YEAR: number = DateTime.now().year;
export class Order extends StateMachine {
  private createdMs: number = DateTime.now().toMillis();
  @cmd place(): number[] { return [YEAR, this.createdMs]; }
}`,
  });
  onTestFinished(() => other.remove());
  expect(await other.decoraft('release', 1)).toMatch(
    /order.machine.ts:4: the top-level value YEAR .* depends on the time/,
  );
  other.replace('order.machine.ts', 'DateTime.now().year', '2030');
  expect(await other.decoraft('release', 1)).toContain(
    `order.machine.ts:6: the constructor of Order ${CLOCK}`,
  );
});

describe('in a node', () => {
  type Methods = 'add' | 'addRow' | 'index' | 'read' | 'readRow';
  interface Tasks {
    get(key: string): Record<Methods, (...args: string[]) => Promise<unknown>>;
    byDerived(range: object): Promise<{ items: { key: string }[] }>;
  }

  const project = new Project({
    ...LIBRARY,
    'src/task.machine.ts': `import { cmd, index, type Principal, qry, type RowMigrations, StateMachine, table } from 'decoraft';
import { derive } from 'derived';
export class Task extends StateMachine {
  static override readonly access = (_: Principal, key: string) => derive(key, '${DUE}') !== 'false';
  private indexed = '';
  private due = new Date('${DUE}');
  private readonly rows = table<string, { due: Date }>();
  private readonly indexedRows = table<string, string, 'derived'>({
    indexes: { derived: (due, name) => derive(name, due) },
  });
  @index byDerived() { return this.indexed ? { key: derive(this.indexed, '${DUE}') } : undefined; }
  @cmd index(name: string): void { this.indexed = name; }
  @cmd add(name: string): string {
    this.indexedRows.set(name, '${DUE}');
    return String(this.indexedRows.index('derived').range({ limit: 1 })[0]!.indexKey);
  }
  @cmd addRow(name: string): void { this.rows.set(name, { due: this.due }); }
  @qry({ roles: ['*'] }) read(): string { return JSON.stringify(this.due); }
  @qry readRow(name: string): string { return JSON.stringify(this.rows.get(name)); }
}`,
    'program.ts': `import { entities } from 'decoraft/server';
import { Task } from './src/generated/operations.js';
import { TaskClient } from './src/generated/task.client.js';
export const createMachines = () => ({ tasks: entities(Task) });
export const open = (cluster) => TaskClient.entities(cluster, 'tasks');`,
  });
  const cluster = new VirtualCluster();
  let program: Program<Tasks>;
  let tasks: Tasks;
  /** Returns the result, or else the message of the error. */
  const attempt = (call: Promise<unknown>) => cluster.during(call.catch(({ message }: Error) => message));

  beforeAll(async () => {
    program = await buildProgram(project, 'first');
    tasks = await deploy(cluster, program);
  });
  afterAll(async () => {
    await cluster.close();
    project.remove();
  });

  it.each(Object.entries(WORKING))('indexes may read them: %s', async (name, [, expected]) => {
    const task = tasks.get(`indexed ${name}`);
    expect(await attempt(task.add(name))).toBe(expected);
    expect(await attempt(task.index(name))).toBeUndefined();
    const { items } = await cluster.during(tasks.byDerived({ limit: 10 }));
    expect(items.map(({ key }) => key)).toContain(expected);
  });

  it.each(Object.entries(FAILING))('an index that depends on them fails: %s', async (name, [, message]) => {
    expect(await attempt(tasks.get('failing').add(name))).toContain(`index('derived') ${message}`);
    expect(await attempt(tasks.get('failing').index(name))).toContain(message);
  });

  it('an access rule has a clock, but must not depend on random numbers', () => {
    const principal = { id: 'ada', roles: [] };
    const user = testMachine(program.createMachines()['tasks']!, { principal }) as unknown as Tasks;
    for (const name of ['now', 'shuffled']) expect(user.get(name).read()).toContain(DUE);
    expect(() => user.get('rareChance').read()).toThrow('the access rule of its class has thrown');
  });

  it('a migration may read them, and fails if it depends on them', async () => {
    const expected = { zoned: WORKING.zoned[1], today: CLOCK, random: RANDOM };
    for (const name of Object.keys(expected)) {
      await cluster.during(tasks.get(name).index(''));
      await cluster.during(tasks.get('parsed').addRow(name));
    }
    const edit = (before: string, after: string) => project.replace('src/task.machine.ts', before, after);
    edit(
      'import { derive }',
      "import type { TaskState1, TaskState2 } from './generated/task.state.js';\nimport { derive }",
    );
    edit(`due = new Date('${DUE}')`, "due = ''");
    edit('table<string, { due: Date }>', 'table<string, { due: string }>');
    // Each function changes its argument, which must not show in its next run.
    edit(
      'export class Task extends StateMachine {',
      `function takeText(date: Date): string {
  const text = date.toISOString().slice(0, 16);
  date.setTime(0);
  return text;
}
export class Task extends StateMachine {
  static override readonly migrateRows: RowMigrations<TaskState1, TaskState2> = {
    rows: (row, name) => ({ due: derive(name, takeText(row.due)) }),
  };
  override migrate(old: TaskState1): Partial<TaskState2> {
    return { due: derive(this.key.replace('indexed ', ''), takeText(old.due)) };
  }`,
    );
    const migrated = await deploy(cluster, await buildProgram<Tasks>(project, 'second'));
    await cluster.pass(5_000);
    for (const [name, result] of Object.entries(expected)) {
      expect(await attempt(migrated.get(name).read())).toContain(result);
      expect(await attempt(migrated.get('parsed').readRow(name))).toContain(result);
    }
  });
});
