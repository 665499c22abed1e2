/** Code that has used a package runs again, with the packages as its first run has left them. */
import { DecoraftError } from 'decoraft/internal/base';
import { localProject } from 'decoraft/internal/project';
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import type { StateMachine } from 'decoraft';
import { format } from 'node:util';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { createReplica, SharedLog } from '../toolkit/state-machine/nested/support.js';
import { interruptAt, scriptCalls } from '../support/interrupt.js';
import { buildProgram, createLibrary } from './deployment.js';
import { Project } from './project.js';

const SERIALS = `import os, { hostname } from 'node:os';
export const getHost = () => [process.pid, hostname(), Object.keys(os.networkInterfaces()).length].join();
let count = 0;
export const next = () => ++count;
export const createSequence = (last = 0) => (prefix) => prefix + ++last;
export class Ticket { static #last = 0; number = ++Ticket.#last; }
const counts = new WeakMap();
export const countFor = (owner) => counts.set(owner, (counts.get(owner) ?? 0) + 1).get(owner);
export function once() { if (count++ > 0) throw new Error('used'); }
export const nextGlobal = () => (globalThis.serial = (globalThis.serial ?? 0) + 1);
export const note = () => console.info();`;
const SERIAL_TYPES = `export function next(): number; export function once(): void; export function note(): void;
export function getHost(): string; export function nextGlobal(): number; export function createSequence(): (prefix: string) => string;
export function countFor(owner: object): number; export class Ticket { number: number }`;
const POOL = `let pool = [];
export const draw = () => (pool.length === 0 && (pool = [Math.random(), Math.random()]), pool.pop());
export const bind = () => draw;`;
const POOL_TYPES = 'export function draw(): number; export function bind(): () => number;';

/** The package that the error must name, and the body of a command. */
const COUNTERS = {
  snowflake: ['@sapphire/snowflake', 'this.cards.set(String(flakes.generate()), 1);'],
  closure: ['serials', "return nextCode('card');"],
  staticField: ['serials', 'this.last = new Ticket().number;'],
  weakMap: ['serials', 'this.last = countFor(flakes);'],
  commonJs: ['legacy', 'this.last = legacy();'],
  inBytes: ['serials', 'this.bytes[0] = next();'],
  date: ['serials', 'this.day.setTime(next());'],
  deletion: ['serials', "this.cards.set('1', 1).set('2', 1).delete(String(next()));"],
  event: ['serials', 'this.onAdded().notify(next());'],
  row: ['serials', 'this.rows.set(next(), 1);'],
  timer: ['serials', "this.schedule(1_000, 'store', next());"],
  receiver: ['serials', "this.send(Board, 'boards', String(next())).store(1);"],
  nestedKey: ['serials', "ref(Board, 'boards', String(next())).store(1);"],
  nestedCommand: ['legacy', "ref(Board, 'boards', 'other').commonJs();"],
  withCheckpoint: ['serials', 'this.last = next(); Object.freeze(this.list);'],
  secondUseFails: ['serials', 'once();'],
  global: ['serials', 'this.last = nextGlobal();'],
  besideRandom: ['serials', 'this.cards.set(crypto.randomUUID() + nanoid() + draw(), next());'],
  joinedWithRandom: ['serials', 'this.cards.set(joined.nextCode(""), joined.draw());'],
  schemaWithRandom: ['zod', 'return JoinedCard.parse({}).id;'],
  keptPool: ['kept-pool', 'this.last = drawKept();'],
} as const;

/** Bodies whose packages keep something that changes no outcome, or whose values are random. */
const HARMLESS = {
  memoized: "this.list.push(double(21), _.camelCase('a b').length, _.get({ a: [1] }, 'a[0]'));",
  days: "this.last = dayjs().add(1, 'day').valueOf(); this.rows.set(this.rows.size, this.last);",
  zones: "return DateTime.now().setZone('Asia/Tokyo').toFormat('DDDD');",
  parsed: "this.onAdded().notify(Order.parse({ count: 1 }).count); ref(Board, 'boards', 'other').days();",
  random: 'return [nanoid(), draw()].join();',
  boundPool: 'return [drawBound(), dayjs().year(), Math.random(), randoms.nanoid()].join();',
  defaultId: 'return Card.parse({}).id;',
  timers:
    "this.schedule(dayjs().hour() + 1_000, 'store', 1); this.send(Board, 'boards', 'c').store(double(1));",
  drafted: 'this.list = produce(this.list, (list) => void list.push(1)).slice();',
  contents: 'this.bytes[0] += double(1); this.day.setTime(this.day.getTime() + 1);',
  frozen:
    'this.list = Object.freeze([...this.list, double(1)]) as number[]; Object.freeze(this.list); this.list = [];',
  keptSchema: 'return v.parse(v.string(), crypto.randomUUID());',
};

const COMMANDS = [
  ...Object.entries(COUNTERS).map(([name, [, body]]) => [name, body]),
  ...Object.entries(HARMLESS),
  ['plain', 'console.info();'],
  ['host', 'return getHost();'],
  ['noted', 'note(); this.last += 1;'],
  ['drawn', 'this.last = drawAlone();'],
  [
    'logged',
    "this.cards.set('a', 1).set('b', 2).delete('a'); this.list.push(3); console.info(this.cards, { in: [this.list] });",
  ],
].map(([name, body]) => `@cmd ${name}(): ${body!.startsWith('return') ? 'string' : 'void'} { ${body} }`);

const project = new Project({
  ...createLibrary('serials', SERIALS, SERIAL_TYPES),
  ...createLibrary('pool', POOL, POOL_TYPES),
  ...createLibrary('joined-pool', POOL, POOL_TYPES),
  ...createLibrary('lone-pool', POOL, POOL_TYPES),
  ...createLibrary('kept-pool', POOL, POOL_TYPES),
  'src/node_modules/legacy/package.json': '{ "version": "1.0.0" }',
  'src/node_modules/legacy/index.js': 'var count = 0; module.exports = function () { return ++count; };',
  'src/node_modules/legacy/index.d.ts': 'declare function next(): number; export = next;',
  'src/board.machine.ts': `import { Snowflake } from '@sapphire/snowflake';
import dayjs from 'dayjs';
import { cmd, event, qry, ref, StateMachine, sub, table } from 'decoraft';
// decoraft-keep-loaded: a mistake
import { draw as drawKept } from 'kept-pool';
import { produce } from 'immer';
import legacy from 'legacy';
import _ from 'lodash';
// @ts-ignore -- It has no types.
import { DateTime } from 'luxon';
import { nanoid } from 'nanoid';
import { draw as drawJoined } from 'joined-pool';
import { draw as drawAlone } from 'lone-pool';
import { bind, draw } from 'pool';
import { countFor, createSequence, getHost, next, nextGlobal, note, once, Ticket } from 'serials';
// decoraft-keep-loaded: only parses
import * as v from 'valibot';
import * as z from 'zod';
const flakes = new Snowflake(1_600_000_000_000n);
const nextCode = createSequence();
const double = _.memoize((value: number) => 2 * value);
const joined = { nextCode: createSequence(), draw: drawJoined };
const drawBound = bind();
const randoms = { nanoid, draw };
const Card = z.object({ id: z.string().default(() => nanoid()) });
const JoinedCard = z.object({ id: z.string().default(nanoid) });
const Order = z.object({ count: z.number() });
export class Board extends StateMachine {
  private cards = new Map<string, number>();
  private last = 0;
  private bytes = new Uint8Array(1);
  private day = new Date(0);
  private list: number[] = [];
  private readonly rows = table<number, number>();
  @sub onAdded = event<() => number>();
  @cmd store(value: number): void { this.last = value; }
  @qry summary(): number[] { return [this.cards.size, this.last]; }
  ${COMMANDS.join('\n')}
}`,
  'src/order.machine.ts': `import dayjs from 'dayjs';
import { qry } from 'decoraft';
import { type Steps, workflow, Workflow } from 'decoraft/workflows';
import { bind, draw } from 'pool';
import { next, note } from 'serials';
export class Order extends Workflow {
  private number = 0;
  @workflow *run(how: string): Steps<number> {
    yield* this.sleep(1_000);
    if (how === 'step') yield* this.sleep(next());
    if (how === 'branch') yield* this.all([this.sleep(1), this.sleep(next())]);
    if (how === 'field') this.number = next();
    if (how === 'error') throw new Error('order ' + next());
    if (how === 'result') return next();
    note();
    // The pool is shared with the second pass, until it draws.
    bind();
    yield* this.sleep(dayjs().hour() + 1_000);
    yield* this.sleep(1_000 * draw());
    yield* this.sleep(1_000 * draw());
    return draw();
  }
  @qry getNumber(): number { return this.number; }
}`,
  'program.ts': "export { Board, Order } from './src/generated/operations.js';",
});

type Methods = Record<string, (...args: unknown[]) => unknown>;
interface Keyed {
  get(key: string): Methods;
}
let program: Record<'Board' | 'Order', new () => StateMachine>;

beforeAll(async () => {
  program = (await buildProgram(project, 'first')) as never;
});
afterAll(() => project.remove());

function open(type: 'Board' | 'Order', name: string): Keyed {
  return testMachine(entities(program[type]), { name });
}

/** Returns a log with two replicas. */
function createLog(): SharedLog {
  const machines = () => ({ boards: entities(program.Board), orders: entities(program.Order) });
  return new SharedLog([0, 1].map(() => createReplica(machines(), { project: localProject })));
}

function watchConsole() {
  const info = vi.spyOn(console, 'info').mockImplementation(() => undefined);
  onTestFinished(() => info.mockRestore());
  return info.mock;
}

describe('a command', () => {
  it.each(Object.entries(COUNTERS))('fails for a counter, and names its package: %s', (method, [name]) => {
    const error = new RegExp(
      `boards.${method}: the command depends on a counter .*package (\\S+ or )*${name}[ .]`,
    );
    expect(() => open('Board', 'boards').get('a')[method]!()).toThrow(error);
  });

  it.each(Object.keys(HARMLESS))('works with a cache or with random values: %s', (method) => {
    const log = createLog();
    for (const key of ['a', 'a', 'b']) expect(log.call(`boards.${method}`, key)).not.toBe('CommandRejected');
    log.settle();
    const [one, other] = log.replicas.map((replica) => [replica.stateHash(), replica.digest.value]);
    expect(one).toEqual(other);
  });

  it('stores its changes once, and those of a refused run never', () => {
    const board = open('Board', 'boards').get('a');
    expect(() => board['snowflake']!()).toThrow('would repeat');
    board['noted']!();
    expect(board['summary']!()).toEqual([0, 1]);
  });

  it('only runs twice with a package that has drawn nothing', () => {
    const log = createLog();
    let borderCount = 0;
    const countRuns = (method: string): number => {
      // Each run passes two borders of the user's code.
      for (borderCount = 1; isStopped(method); borderCount++);
      return (borderCount - 1) / 2;
    };
    const isStopped = (method: string): boolean => {
      log.replica.calls.supervisor = scriptCalls(function* () {
        const state = yield interruptAt(borderCount);
        return state.kind === 'fault'
          ? ({ kind: 'refused', error: new DecoraftError('Internal', 'stopped') } as const)
          : state;
      });
      return log.call(`boards.${method}`, 'a') !== undefined;
    };
    log.call('boards.store', 'a', 0);
    expect(['plain', 'drawn', 'noted'].map(countRuns)).toEqual([1, 1, 2]);
  });

  it('finds the same host on every node, because packages put it into their IDs', () => {
    expect(open('Board', 'boards').get('a')['host']!()).toBe('1,localhost,0');
  });

  it('prints once, and shows its pending changes', () => {
    const { calls } = watchConsole();
    const board = open('Board', 'boards').get('a');
    board['noted']!();
    board['logged']!();
    expect(calls.map((args) => format(...args))).toEqual(['', "Map(1) { 'b' => 2 } { in: [ [ 3 ] ] }"]);
  });
});

describe('a workflow', () => {
  it.each(['step', 'branch', 'field', 'error', 'result'])(
    'pauses before it uses a counter in a %s',
    (how) => {
      watchConsole();
      const log = createLog();
      log.call('orders.start', 'a', how);
      log.settle();
      expect(log.query('orders.status', 'a')).toMatchObject({
        state: 'paused',
        reason: expect.stringMatching(/the workflow depends on a counter .* serials/),
      });
      expect(log.query('orders.getNumber', 'a')).toBe(0);
    },
  );

  it('works with random values, also on a replica that plays the journal again for each step', () => {
    const { calls } = watchConsole();
    const log = createLog();
    log.call('orders.start', 'a', 'random');
    log.settle();
    expect(calls).toHaveLength(log.replicas.length);
    const restored = log.replicas[1]!;
    log.beforeApply = (replica) => replica === restored && replica.restore(replica.snapshot());
    log.call('orders.start', 'b', 'random');
    log.settle();
    for (const id of ['a', 'b']) expect(log.query('orders.status', id)).toMatchObject({ state: 'completed' });
    expect(restored.stateHash()).toBe(log.replica.stateHash());
  });
});

it('`decoraft release` refuses a constructor that would give each entity the same number', async () => {
  const tickets = new Project({
    ...createLibrary('serials', SERIALS, SERIAL_TYPES),
    'src/ticket.machine.ts': `import { qry, StateMachine } from 'decoraft';
import { next } from 'serials';
export class Ticket extends StateMachine {
  private number = next();
  @qry read(): number { return this.number; }
}`,
  });
  onTestFinished(() => tickets.remove());
  expect(await tickets.decoraft('release', 1)).toMatch(
    /the constructor of Ticket depends on a counter .* serials/,
  );
});
