/** Released code with a library, in a process whose time zone and locale differ from those of a release. */
import { execFileSync } from 'node:child_process';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { freePeers } from '../support/node-process.js';
import { Project } from './project.js';

const TIME_MS = Date.UTC(2030, 0, 1);
const FOREIGN = { TZ: 'America/St_Johns', LC_ALL: 'tr_TR.UTF-8' };

const LIBRARY = `import nodeCrypto, { randomBytes, webcrypto } from 'node:crypto';
import * as hooks from 'node:perf_hooks';
import { env } from 'node:process';
import { pooled } from './pooled.cjs';
const TEXTS = ['2030-03-10', '2030-03-10T02:30', '2030-03-10 02:30', '3/10/2030', '10-Mar-2030 2:30 PM', '2030-03-10T02:30+01:00',
  'Mar 10 2030 02:30 -0500', 'Mar 10 2030 02:30 EST', 'Mar 10 2030 (GMT', '02:30 2030-03-10', '0012-13-01', '0012-01-01', 'no'];
export const local = (date) => JSON.stringify([
  date.getHours(), date['get' + 'Day'](), date.getYear(), date.getTimezoneOffset(), new Date(date).setHours(0), '' + date, [date].join(),
  TEXTS.map(Date.parse), new date.constructor(TEXTS[1]), new Date([TEXTS[1]]), new Date(2030, 2), new (class extends Date {})(2030, 2),
  date instanceof Date, date.constructor === Date, String(new Date(NaN)), Date.parse(date), local.constructor === Function,
  [date, 1234.5, 1234n].toLocaleString(), date.toLocaleTimeString('de', { timeZone: 'Asia/Tokyo' }), date.toLocaleDateString('xx'),
  'I'.toLocaleLowerCase(), 'ı'.localeCompare('i'), 'ä'.localeCompare('z', 'sv'), Intl.DateTimeFormat().resolvedOptions(), new Intl.NumberFormat([]).format(0.5),
]);
export const zone = () => String(new Date(0).getHours());
export const hour = () => zone() + '@' + Date.now();
export const atLoad = zone();
export const clocks = () => [Date.now(), +new Date(), Date.parse(Date()), performance.now(), hooks.performance.now(), process.hrtime()[0] * 1000,
  Date.parse(new Intl.DateTimeFormat().format()), Function('return Date.now()')(),
  ...[globalThis, global, self, Function('return this')()].map((root) => root.Date.now())];
export const settings = () => [process.env.LC_ALL, env.LC_ALL, globalThis.setting].join('');
let pool, offset;
function refill() { pool = webcrypto.getRandomValues(new Uint32Array(99)); offset = 0; }
export function id() { if (!pool || offset === 99) refill(); return String(pool[offset++]); }
export const draw = () => [Math.random(), crypto.randomUUID(), randomBytes(8).toString('hex'), nodeCrypto.randomInt(2 ** 40), id(), id(), pooled()].map(String);`;

const FILES = {
  'library.js': LIBRARY,
  'pooled.cjs': `const pool = { bytes: Buffer.alloc(800), offset: 800 };
exports.pooled = () => {
  if (pool.offset === 800) { require('crypto').randomFillSync(pool.bytes); pool.offset = 0; }
  return pool.bytes.toString('hex', pool.offset, pool.offset += 8);
};`,
  'library.d.ts': `export const atLoad: string, hour: () => string, zone: () => string, id: () => string, settings: () => string;
export const local: (date: Date) => string, clocks: () => number[], draw: () => string[];`,
  'room.machine.ts': `import { cmd, index, qry, StateMachine, table } from 'decoraft';
import { atLoad, clocks, draw, hour, id, local, settings, zone } from './library.js';
export class Room extends StateMachine {
  static override readonly access = () => hour() === '0@${TIME_MS}';
  private created = zone();
  private stamp = { hour: '' };
  private day = new Date(0);
  private readonly rows = table<string, Date, 'hour'>({ indexes: { hour: (_: Date, key: string) => (key === 'id' ? id() : zone()) } });
  @cmd book(key: string, day: Date): string { this.day = day; this.stamp = new Proxy({ hour: '' }, { get: (_, name) => (name === 'hour' ? hour() : undefined) }); this.rows.set(key, day); return local(day); }
  @cmd stored(): string[] { return [local(this.day), local(this.rows.get('a')!)]; }
  @qry show(): string { return local(this.day); }
  @cmd clocks(): number[] { return [Date.now(), ...clocks()]; }
  @cmd draw(): string[] { return [String(Math.random()), ...draw()]; }
  @cmd memory(): number[] { return [Buffer.from('a'), Buffer.allocUnsafe(2), Buffer.allocUnsafeSlow(999).filter(Boolean)].flatMap(({ buffer }) => [...new Uint8Array(buffer)]); }
  @qry peek(): string { id(); return hour() + settings(); }
  @qry stamped(): string { return this.stamp.hour; }
  @qry pure(): string[] { return [atLoad, this.created, ...this.rows.index('hour').range({ limit: 1 }).map(({ indexKey }) => String(indexKey))]; }
  @index byHour() { return { key: zone() }; }
}`,
  'trip.machine.ts': `import { type Steps, workflow, Workflow } from 'decoraft/workflows';
import { draw, hour } from './library.js';
export class Trip extends Workflow {
  @workflow *run(): Steps<string[]> {
    const first = [hour(), ...draw()];
    yield* this.sleep(1000);
    return [...first, hour(), ...draw()];
  }
}`,
  'plain.js': "import { local } from './library.js'; console.log(JSON.stringify(local(new Date(0))));",
  'main.js': `import { entities } from 'decoraft/server';
import { loadRelease, testMachine } from 'decoraft/testing';
import * as current from './generated/operations.js';
const [Room, Trip] = [current.Room, current.Trip].map((type) => loadRelease(type, 1));
const readProcess = () => [String(new Date(0)), (0.5).toLocaleString(), new Date().constructor === Date].join();
const before = readProcess();
globalThis.setting = 'of the program';
const rooms = testMachine(entities(Room));
const room = rooms.get('12');
const attempt = (call) => { try { return call(); } catch (error) { return error.message; } };
const local = attempt(() => [room.book('a', new Date(0)), ...room.stored(), room.show()]);
const refusal = attempt(() => room.book('id', new Date(0)));
const pure = attempt(() => [...room.pure(), rooms.byHour({ limit: 1 }).items[0].key]);
const dice = testMachine(entities(Room)).get('1');
const drawn = attempt(() => [dice.draw(), process.env.DISTURB && dice.peek(), dice.draw()].filter(Array.isArray).flat());
const clocks = attempt(room.clocks);
const trips = testMachine(entities(Trip));
attempt(() => trips.get('1').start());
// Without its kept playback, the run replays from its first line.
if (process.env.DISTURB) await new Promise(setImmediate).then(() => gc());
attempt(() => trips.$advance(1000));
rooms.$principal = { id: 'ada', roles: [] };
const trip = attempt(() => trips.get('1').status().result);
console.log(JSON.stringify({ memory: attempt(room.memory), poolSize: Buffer.poolSize, local, refusal, pure, drawn, clocks, trip, stamp: attempt(room.stamped), peek: attempt(room.peek), before, after: readProcess() }));`,
};

type Report = Record<'after' | 'before' | 'peek' | 'refusal' | 'stamp', string> &
  Record<'clocks' | 'drawn' | 'local' | 'memory' | 'pure' | 'trip', unknown[]> & { poolSize: number };

const project = new Project(FILES);
let home: Report;
let abroad: Report;

function run(args: readonly string[], env: object): unknown {
  const options = { cwd: project.root, env: { ...process.env, TZ: 'UTC', LC_ALL: 'en_US.UTF-8', ...env } };
  return JSON.parse(
    execFileSync(process.execPath, ['--import=tsx', '--expose-gc', ...args], {
      ...options,
      stdio: 'pipe',
      timeout: 100_000,
    }).toString(),
  );
}

const report = (env: object) => run(['main.js'], env) as Report;

beforeAll(async () => {
  await project.decoraft('release');
  home = report({});
  abroad = report({ ...FOREIGN, DISTURB: 'true' });
}, 120_000);

afterAll(() => project.remove());

it('dates from arguments, fields and tables behave as in a process with UTC and en-US', () => {
  const expected = run(['plain.js'], {});
  expect(abroad.local).toEqual([expected, expected, expected, expected]);
});

it('each way to the clock gives the time of the command', () => {
  expect(new Set(abroad.clocks)).toEqual(new Set([TIME_MS]));
  expect(abroad.stamp).toBe(`0@${TIME_MS}`);
});

it('random values depend only on the command, also if a query has filled a pool', () => {
  expect(abroad.drawn).toEqual(home.drawn);
  expect(new Set(home.drawn).size).toBe(16);
});

it('a workflow sees the same times and random values when it replays', () => {
  expect(abroad.trip).toEqual(home.trip);
  expect(new Set(home.trip).size).toBe(16);
  expect(home.trip).toEqual(expect.arrayContaining([`0@${TIME_MS}`, `0@${TIME_MS + 1_000}`]));
});

it('queries and access rules see the log time, and no setting of the program', () => {
  expect(abroad.peek).toBe(`0@${TIME_MS}`);
});

it('modules, constructors and indexes have UTC, and no secret random values', () => {
  expect(abroad.pure).toEqual(['0', '0', '0', '0']);
  expect(abroad.refusal).toContain('create the value in a command');
});

it('a Buffer has no other memory of the process', () => {
  expect(home.memory).toEqual([97, 0, 0]);
  expect(home.poolSize).toBe(Buffer.poolSize);
});

it('the program keeps its own time zone and locale', () => {
  expect(abroad.after).toBe(abroad.before);
  expect(abroad.after).toMatch(/GMT-0330.*,0,5,true/);
});

it('a migration in a node has UTC', { tags: 'long' }, async () => {
  const { a: address } = await freePeers(['a']);
  project.write({
    'node.js': `import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { Note } from './generated/operations.js';
import { NoteClient } from './generated/note.client.js';
await startNode({ id: 'a', dataDir: 'data', peers: { a: '${address}' }, machines: { note: new Note() } });
const note = new NoteClient(await connect(['${address}']), 'note');
while (process.argv[2] === (await note.read()));
console.log(JSON.stringify(await note.read()));
process.exit();`,
    'note.machine.ts': `import { cmd, StateMachine } from 'decoraft';
import { zone } from './library.js';
export class Note extends StateMachine {
  private text = 'first';
  @cmd read(): string { return this.text; }
}`,
  });
  await project.decoraft('release');
  expect(run(['node.js'], FOREIGN)).toBe('first');
  project.replace(
    'note.machine.ts',
    '@cmd',
    'override migrate(_: NoteState1): Partial<NoteState2> { return { text: zone() }; }\n@cmd',
  );
  project.replace(
    'note.machine.ts',
    'export',
    "import type { NoteState1, NoteState2 } from './generated/note.state.js';\nexport",
  );
  await project.decoraft('release');
  expect(run(['node.js', 'first'], FOREIGN)).toBe('0');
});
