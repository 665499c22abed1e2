/** In development, a command that has used a package runs again with the modules as its first run has left them. */
import { connect } from 'decoraft/client';
import { localProject } from 'decoraft/internal/project';
import { createSecret, entities, startNode } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import type { StateMachine } from 'decoraft';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { createReplica, SharedLog } from '../toolkit/state-machine/nested/support.js';
import { interruptAt } from '../support/interrupt.js';
import { freePeers } from '../support/node-process.js';
import { buildProgram, createLibrary } from './deployment.js';
import { Project } from './project.js';

const SERIALS = `let count = 0;
export const next = () => ++count;
export const createSequence = (last = 0) => (prefix) => prefix + ++last;
export class Ticket { static #last = 0; number = ++Ticket.#last; }
const counts = new WeakMap();
export const countFor = (owner) => counts.set(owner, (counts.get(owner) ?? 0) + 1).get(owner);
export function once() { if (count++ > 0) throw new Error('used'); }
export const note = () => console.info();`;
const SERIAL_TYPES = `export function next(): number; export function once(): void; export function note(): void;
export function createSequence(): (prefix: string) => string;
export function countFor(owner: object): number; export class Ticket { number: number }`;
const POOL = `let pool = [];
export const draw = () => (pool.length === 0 && (pool = [Math.random(), Math.random()]), pool.pop());`;

/** The package that the report must name, and the body of a command. */
const COUNTERS = {
  snowflake: ['@sapphire/snowflake', 'this.cards.set(String(flakes.generate()), 1);'],
  closure: ['serials', "return nextCode('card');"],
  staticField: ['serials', 'this.last = new Ticket().number;'],
  weakMap: ['serials', 'this.last = countFor(flakes);'],
  commonJs: ['legacy', 'this.last = legacy();'],
  event: ['serials', 'this.onAdded().notify(next());'],
  row: ['serials', 'this.rows.set(next(), 1);'],
  timer: ['serials', "this.schedule(1_000, 'store', next());"],
  receiver: ['serials', "this.send(Board, 'boards', String(next())).store(1);"],
  nestedKey: ['serials', "ref(Board, 'boards', String(next())).store(1);"],
  nestedCommand: ['legacy', "ref(Board, 'boards', 'other').commonJs();"],
  withCheckpoint: ['serials', 'this.last = next(); Object.freeze(this.list);'],
  secondUseFails: ['serials', 'once();'],
  keptPool: ['kept-pool', 'this.last = drawKept();'],
} as const;

/** Bodies whose packages keep something that changes no outcome, or whose values are random. */
const HARMLESS = {
  memoized: "this.list.push(double(21), _.camelCase('a b').length, _.get({ a: [1] }, 'a[0]'));",
  days: "this.last = dayjs().add(1, 'day').valueOf(); this.rows.set(this.rows.size, this.last);",
  zones: "return DateTime.now().setZone('Asia/Tokyo').toFormat('DDDD');",
  parsed: "this.onAdded().notify(Order.parse({ count: 1 }).count); ref(Board, 'boards', 'other').days();",
  random: 'return [nanoid(), draw()].join();',
  frozen:
    'this.list = Object.freeze([...this.list, double(1)]) as number[]; Object.freeze(this.list); this.list = [];',
  keptSchema: 'return v.parse(v.string(), crypto.randomUUID());',
};

const COMMANDS = [
  ...Object.entries(COUNTERS).map(([name, [, body]]) => [name, body]),
  ...Object.entries(HARMLESS),
  ['plain', 'console.info();'],
  ['noted', 'note(); this.last += 1;'],
  ['notedWithRandom', 'note(); this.last = Math.random();'],
].map(([name, body]) => `@cmd ${name}(): ${body!.startsWith('return') ? 'string' : 'void'} { ${body} }`);

const project = new Project({
  ...createLibrary('serials', SERIALS, SERIAL_TYPES),
  ...createLibrary('pool', POOL, 'export function draw(): number;'),
  ...createLibrary('kept-pool', POOL, 'export function draw(): number;'),
  'src/node_modules/legacy/package.json': '{ "version": "1.0.0" }',
  'src/node_modules/legacy/index.js': 'var count = 0; module.exports = function () { return ++count; };',
  'src/node_modules/legacy/index.d.ts': 'declare function next(): number; export = next;',
  'src/board.machine.ts': `import { Snowflake } from '@sapphire/snowflake';
import dayjs from 'dayjs';
import { cmd, event, ref, StateMachine, sub, table } from 'decoraft';
// decoraft-keep-loaded: a mistake
import { draw as drawKept } from 'kept-pool';
import legacy from 'legacy';
import _ from 'lodash';
// @ts-ignore -- It has no types.
import { DateTime } from 'luxon';
import { nanoid } from 'nanoid';
import { draw } from 'pool';
import { countFor, createSequence, next, note, once, Ticket } from 'serials';
// decoraft-keep-loaded: only parses
import * as v from 'valibot';
import * as z from 'zod';
const flakes = new Snowflake(1_600_000_000_000n);
const nextCode = createSequence();
const double = _.memoize((value: number) => 2 * value);
const Order = z.object({ count: z.number() });
export class Board extends StateMachine {
  private cards = new Map<string, number>();
  private last = 0;
  private list: number[] = [];
  private readonly rows = table<number, number>();
  @sub onAdded = event<() => number>();
  @cmd store(value: number): void { this.last = value; }
  ${COMMANDS.join('\n')}
}`,
  'src/order.machine.ts': `import { type Steps, workflow, Workflow } from 'decoraft/workflows';
import { draw } from 'pool';
import { next } from 'serials';
export class Order extends Workflow {
  @workflow *run(isRandom: boolean): Steps<void> { yield* this.sleep(1_000 * (isRandom ? draw() : next())); }
}`,
  'program.ts': `import { BoardClient } from './src/generated/board.client.js';
export { Board, Order } from './src/generated/operations.js';
export const open = (cluster) => BoardClient.entities(cluster, 'boards');`,
});

type Methods = Record<string, (...args: unknown[]) => unknown>;
interface Keyed {
  get(key: string): Methods;
}
let program: Record<'Board' | 'Order', new () => StateMachine> & { open(cluster: unknown): Keyed };

beforeAll(async () => {
  program = (await buildProgram(project, 'first')) as never;
});
afterAll(() => project.remove());

function open(type: 'Board' | 'Order', name: string): Keyed {
  return testMachine(entities(program[type]), { name });
}

/** Returns a log with one replica as in production, and one as in development. */
function createLog() {
  const reports: string[] = [];
  const create = (options = {}) =>
    createReplica({ boards: entities(program.Board) }, { ...options, project: localProject });
  const checked = create({ onCounter: (message: string) => reports.push(message) });
  return { checked, log: new SharedLog([create(), checked]), reports };
}

describe('testMachine', () => {
  it.each(Object.entries(COUNTERS))('throws for a counter, and names its package: %s', (method, [name]) => {
    const report = new RegExp(`boards.${method} depends on a counter .*package (\\S+ or )?${name}\\. `);
    expect(() => open('Board', 'boards').get('a')[method]!()).toThrow(report);
  });

  it('throws for a counter in a workflow, but not for its random values', () => {
    const orders = open('Order', 'orders');
    orders.get('a')['start']!(true);
    expect(() => orders.get('b')['start']!(false)).toThrow('of the package serials');
  });
});

it('the check changes no entry, reports each counter once, and no cache', () => {
  const { checked, log, reports } = createLog();
  const methods = Object.keys(COUNTERS).filter((method) => method !== 'keptPool');
  for (const key of ['a', 'a', 'b'])
    for (const method of [...Object.keys(HARMLESS), ...methods.toReversed()]) {
      log.call(`boards.${method}`, method === 'withCheckpoint' ? `${key} frozen` : key);
      expect(checked.digest.value, method).toBe(log.replica.digest.value);
    }
  log.settle();
  expect(checked.stateHash()).toBe(log.replica.stateHash());
  expect(reports.map((report) => /^boards\.(\w+)/.exec(report)![1])).toEqual(methods.toReversed());
});

it('only a command with a package and without random values runs more than once', () => {
  const info = vi.spyOn(console, 'info').mockImplementation(() => undefined);
  onTestFinished(() => info.mockRestore());
  const board = open('Board', 'boards').get('a');
  const countRuns = (method: string): number => {
    info.mockClear();
    board[method]!();
    return info.mock.calls.length;
  };
  expect(['plain', 'notedWithRandom', 'noted'].map(countRuns)).toEqual([1, 1, 3]);
});

it('a time limit that ends the second run does not fail the command', () => {
  const { checked, log, reports } = createLog();
  log.call('boards.store', 'a', 0);
  checked.calls.supervisor.runLogged = (_call, _position, body) => {
    // The first run passes two borders of the user's code.
    const result = interruptAt(3, body);
    return result.kind === 'fault' ? { kind: 'threw', thrown: new Error('stopped') } : result;
  };
  log.call('boards.staticField', 'a');
  expect([checked.stateHash(), reports]).toEqual([log.replica.stateHash(), []]);
});

it('a node in development logs the package, and status fails', async () => {
  const secret = createSecret();
  vi.stubEnv('DECORAFT_SECRET', secret);
  onTestFinished(() => void vi.unstubAllEnvs());
  const errors: string[] = [];
  const node = await startNode({
    id: 'a',
    peers: await freePeers(['a']),
    dataDir: ':memory:',
    secret,
    machines: { boards: entities(program.Board) },
    logger: { log: (level, message) => void (level === 'error' && errors.push(message)) },
  });
  onTestFinished(() => node.close());
  const cluster = await connect([node.address], { secret });
  onTestFinished(() => cluster.close());
  const board = program.open(cluster).get('a');
  const status = `status --addresses ${node.address}`;

  await board['days']!();
  expect(await project.decoraft(status)).toContain('Healthy');
  await Promise.all(Array.from({ length: 20 }, () => board['snowflake']!()));
  expect(errors).toEqual([expect.stringMatching(/boards.snowflake .* @sapphire\/snowflake\. .*randomUUID/)]);
  expect(await project.decoraft(status, 1)).toContain(errors[0]);
});
