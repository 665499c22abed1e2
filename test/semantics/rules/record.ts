/** A part of `npm run record`: releases a program with the newest rules, and keeps a log with one call for each rule. */
import { RULES_VERSION } from 'decoraft/internal/protocol';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { globSync } from 'tinyglobby';
import { createLibrary } from '../../project/deployment.js';
import { Project } from '../../project/project.js';
import { SharedLog } from '../../toolkit/state-machine/nested/support.js';
import { describeState, getRulesRecording, openReplica, type RulesRecording } from './recording.js';

const COMMANDS = {
  counter: 'return (this.total += next());',
  pool: 'return (this.total += draw() + Math.random());',
  cache: 'return (this.total += double(2) + double(2));',
  counterBesidePool: 'return (this.total += draw() + next());',
  printed: 'this.list.push(1); console.debug(this.list); return this.list.length;',
  addedRow: "this.plans.set('a', { until: new Date(0) }); return this.plans.size;",
  changedRow: "return this.plans.get('a')!.until.setUTCFullYear(2031);",
  storedRow:
    "const plan = this.plans.get('a')!; plan.until.setUTCFullYear(2032); this.plans.set('a', plan); return 1;",
  getter: 'this.cart = createCart(); return this.cart.total;',
  overlap: 'const bytes = new Uint8Array(4); this.views = [bytes, bytes.subarray(1)]; return 2;',
  missingFile: "return (this.total += calendar.getFirstDay('de'));",
  unknownFile: "return (this.total += calendar.getFirstDay('xx'));",
  counterInDate: 'this.day.setTime(next()); return 1;',
  host: 'return (this.total += getProcessId());',
  temporal: 'return (this.total += today.addMonth());',
  temporalClock: 'return (this.total += today.readClock());',
  temporalInField: 'this.anything = today.createInstant(); return 1;',
  rawJsonInField: 'this.anything = today.createRawJson(); return 1;',
  rawJsonInRow: "this.rows.set('a', today.createRawJson()); return 1;",
  getOrInsert: "return today.getOrInsert(this.lists, 'a').push(1);",
  addedObjects: 'return this.objects.add({ count: 1 }).add({ count: 2 }).add({ count: 3 }).size;',
  intersection: 'return (today.intersect(this.objects)[0]!.count += 1);',
  timeOrderedId: 'this.anything = today.createId(); return 1;',
};

/** The commands of `Member`, whose values have a property that their types do not declare. */
const MEMBER_COMMANDS = [
  'result',
  'event',
  'nestedCommand',
  'nestedQuery',
  'indexValue',
  'error',
  'nestedError',
];

const SOURCES = {
  ...createLibrary(
    'serials',
    `let count = 0;
const doubles = new Map();
export const next = () => ++count;
export const double = (value) => doubles.get(value) ?? doubles.set(value, 2 * value).get(value);
export const getProcessId = () => process.pid;
export const createCart = () => ({ get total() { return 10; } });`,
    `export function next(): number;
export function double(value: number): number;
export function getProcessId(): number;
export function createCart(): { total: number };`,
  ),
  ...createLibrary(
    'pool',
    `let pool = [];
export const draw = () => (pool.length === 0 && (pool = [Math.random(), Math.random()]), pool.pop());`,
    'export function draw(): number;',
  ),
  'src/node_modules/calendar/package.json': '{ "name": "calendar", "version": "1.0.0" }',
  'src/node_modules/calendar/index.d.ts':
    'declare const calendar: { getFirstDay(locale: string): number }; export = calendar;',
  'src/node_modules/calendar/de.js': "'use strict'; module.exports = 1;",
  'src/node_modules/calendar/index.js': `'use strict';
const load = require;
exports.getFirstDay = (locale) => { try { return load('./' + locale); } catch { return 7; } };`,
  'src/today.js': `import crypto from 'node:crypto';
export const addMonth = () => Temporal.PlainDate.from('2030-01-31').add({ months: 1 }).day;
export const readClock = () => Temporal.Now.instant().epochMilliseconds;
export const createInstant = () => new Date(0).toTemporalInstant();
export const createRawJson = () => ({ id: JSON.rawJSON('12345678901234567890') });
export const getOrInsert = (map, key) => map.getOrInsert(key, []);
export const intersect = (set) => [...set.intersection(new Set(set.values().take(1)))];
export const createId = () => crypto.randomUUIDv7();`,
  'src/today.d.ts': `export const addMonth: () => number, readClock: () => number;
export const createInstant: () => unknown, createRawJson: () => unknown, createId: () => unknown;
export function getOrInsert(map: Map<string, number[]>, key: string): number[];
export function intersect<Item>(set: Set<Item>): Item[];`,
  'src/till.machine.ts': `import calendar from 'calendar';
import { cmd, StateMachine, table } from 'decoraft';
import { type Steps, workflow, Workflow } from 'decoraft/workflows';
import { draw } from 'pool';
import { createCart, double, getProcessId, next } from 'serials';
import * as today from './today.js';
export class Till extends StateMachine {
  private total = 0;
  private day = new Date(0);
  private list: number[] = [];
  private views: Uint8Array[] = [];
  private cart = { total: 0 };
  private anything: unknown;
  private lists = new Map<string, number[]>();
  private objects = new Set<{ count: number }>();
  private readonly rows = table<string, unknown>();
  private readonly plans = table<string, { until: Date }>();
  ${Object.entries(COMMANDS)
    .map(([name, body]) => `@cmd ${name}(): number { ${body} }`)
    .join('\n  ')}
}
export class Order extends Workflow {
  @workflow *run(counts: boolean): Steps<number> {
    yield* this.sleep(1_000 * double(1));
    yield* this.sleep(1_000 * draw());
    return counts ? next() : draw();
  }
}`,
  'src/member.machine.ts': `import { cmd, event, index, qry, ref, StateMachine, sub } from 'decoraft';
import { type Steps, workflow, Workflow } from 'decoraft/workflows';
type Profile = { name: string };
const count = (value: object): number => Object.keys(value).length;
export class Taken extends Error {
  readonly code = 'taken';
  constructor(readonly data: Profile) { super('taken'); }
}
export class Member extends StateMachine {
  static readonly entities = 'members';
  private user = { name: 'Ada', hash: 'x' };
  @sub onSeen = event<(profile: Profile) => Profile>();
  @qry profile(): Profile { return this.user; }
  @index byName(): { key: string; value: Profile } { return { key: this.user.name, value: this.user }; }
  @cmd result(): Profile { return this.user; }
  @cmd event(): number { this.onSeen(this.user).notify(this.user); return 1; }
  @cmd nestedCommand(): number { return count(ref(Member, 'b').result()); }
  @cmd nestedQuery(): number { return count(ref(Member, 'b').profile()); }
  @cmd indexValue(): number { return count(ref(Member).byName({ limit: 1 }).items[0]!.value); }
  /** @throws {Taken} */
  @cmd error(): void { throw new Taken(this.user); }
  /** @throws {Taken} */
  @qry refusal(): void { throw new Taken(this.user); }
  @cmd nestedError(): void { ref(Member, 'b').refusal(); }
}
export class FailingChild extends Workflow {
  static readonly entities = 'failingChildren';
  /** @throws {Taken} */
  @workflow *run(): Steps<void> { const user = { name: 'Ada', hash: 'x' }; throw new Taken(user); }
}
export class Guardian extends Workflow {
  @workflow *run(): Steps<number> {
    try { yield* this.child(FailingChild).run(); return 0; } catch (error) { return count(Object(error).data.data); }
  }
}
export class Child extends Workflow {
  static readonly entities = 'children';
  @workflow *run(): Steps<Profile> { const user = { name: 'Ada', hash: 'x' }; return user; }
}
export class Parent extends Workflow {
  @workflow *run(): Steps<number> { return count(yield* this.child(Child).run()); }
}`,
  'program.ts': `import { entities } from 'decoraft/server';
import { Child, FailingChild, Guardian, Member, Order, Parent, Till } from './src/generated/operations.js';
export const createMachines = () => ({
  tills: entities(Till), orders: entities(Order), members: entities(Member), children: entities(Child),
  parents: entities(Parent), failingChildren: entities(FailingChild), guardians: entities(Guardian),
});`,
};

const project = new Project(SOURCES);
try {
  await project.decoraft('release');
  const kept = globSync(['decoraft.lock.json', 'src/releases/**/*.release.ts'], {
    cwd: project.root,
  }).toSorted();
  const files = {
    ...SOURCES,
    ...Object.fromEntries(kept.map((path) => [path, readFileSync(project.path(path), 'utf8')])),
  };
  const recording: RulesRecording = { files, ...(await run()) };
  const path = getRulesRecording(RULES_VERSION);
  mkdirSync(dirname(path));
  writeFileSync(path, `${JSON.stringify(recording, undefined, 2)}\n`);
  console.log(`Recorded ${path}.`);
} finally {
  project.remove();
}

async function run(): Promise<Omit<RulesRecording, 'files'>> {
  const replica = await openReplica(project, 'recorded');
  const entries: RulesRecording['entries'][number][] = [];
  const apply = replica.apply.bind(replica);
  replica.apply = (entry) => {
    const result = apply(entry);
    entries.push({ data: Buffer.from(entry.data).toString('base64'), state: describeState(replica) });
    return result;
  };
  const log = new SharedLog([replica]);
  const results = Object.fromEntries(
    Object.keys(COMMANDS).map((name) => [name, log.call(`tills.${name}`, 'a')]),
  );
  log.call('orders.start', 'counting', true);
  log.call('orders.start', 'drawing', false);
  log.settle();
  for (const id of ['counting', 'drawing'])
    results[id] = (log.query('orders.status', id) as { state: string }).state;
  for (const name of MEMBER_COMMANDS) results[name] = log.call(`members.${name}`, 'a');
  log.call('parents.start', 'a');
  log.settle();
  results['childResult'] = (log.query('parents.status', 'a') as { result: number }).result;
  log.call('guardians.start', 'a');
  log.settle();
  results['childError'] = (log.query('guardians.status', 'a') as { result: number }).result;
  return { entries, results };
}
