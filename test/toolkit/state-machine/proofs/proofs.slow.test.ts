import { findProof } from '../../../../packages/decoraft/dist/toolkit/state-machine/fields/proofs.js';
import { describe, expect, it } from 'vitest';
import { compileSubject, type Method, readOutcome, SubjectLog, type SubjectOptions } from './subject.js';

const toMethods = (kind: Method['kind'], bodies: readonly string[]): Method[] =>
  bodies.map((body, at) => ({ kind, name: `method${at}`, body }));

const OPTIONS: SubjectOptions = {
  before: `import { double } from './helpers.js';
enum Level { Low, High }
const NAME = /^t\\d+$/;
class Refusal extends DecoraftError { constructor(readonly item) { super('NotFound', 'none'); this.name = new.target.name; } }`,
  members: `get first() { return this.list[0]; }
  #count(limit = this.list.slice().length) { return limit; }
  helper(item) { return item.n; }`,
  files: { 'helpers.ts': 'export function double(n) { return n === 0 ? 0 : 2 + double(n - 1); }' },
};

describe.each([false, true])('with legacy decorators: %s', (hasLegacyDecorators) => {
  it('ordinary queries are proved', () => {
    const methods = toMethods('qry', [
      'return [...this.byId.values()].filter(({ n }) => n > 1).sort((a, b) => a.id - b.id).slice(0, 3);',
      'let found = [...this.list]; if (n > 0) found = found.filter(Boolean); return found.reverse();',
      'const counts = {}; for (const { n } of this.list) counts[n] = (counts[n] ?? 0) + 1; return counts;',
      'const seen = new Set(); for (let at = 0; at < 3; at++) seen.add(this.list[at].n); return seen;',
      'return Object.fromEntries(this.byId);',
      'const { next } = this.rows.page({ limit: 1 }); return { next };',
      'return Object.groupBy(this.list, ({ n }) => n);',
      'const { list, first } = this; return list.indexOf(first) + this.#count() + double(this.helper(first));',
      'return this.list.some(({ tags }) => NAME.test(tags[0])) ? Level.High : Math.min(...this.ids);',
      'try { throw new Refusal(this.item); } catch (error) { return error instanceof Error; } finally { n++; }',
      'const copy = structuredClone(this.item); copy.n = 1; return [copy, this.rows.range({ limit: 1 })];',
    ]);
    const { load, obstacles } = compileSubject(methods, { ...OPTIONS, hasLegacyDecorators });
    expect(obstacles).toEqual(new Map());
    const type = load(true);
    const [proved, guarded] = [new SubjectLog(type), new SubjectLog(load(false))];
    for (const { name } of methods) {
      expect(findProof(new type(), name), name).toBeDefined();
      expect(proved.query(name, 1), name).toMatchObject({ kind: 'value' });
      expect(readOutcome(proved.query(name, 1))).toEqual(readOutcome(guarded.query(name, 1)));
    }
  });

  it('a method with a decorator of the user is not proved, and neither is its caller', () => {
    const { obstacles } = compileSubject(toMethods('qry', ['return this.helper();', 'return 1;']), {
      before: 'const logged = (...args) => undefined;',
      members: '@logged helper() { return 1; }',
      hasLegacyDecorators,
    });
    expect([...obstacles]).toEqual([
      ['method0', expect.stringContaining('has a decorator that may replace it')],
    ]);
  });
});

it.each<[string, SubjectOptions]>([
  ['return this.list.values().flatMap(() => ({ next: this.rows.clear })).next();', {}],
  ['return [...this.list.values().flatMap(() => ({ next: this.rows.clear }))];', {}],
  ['return [...Object.assign(this.list.values().map(Number), { next: this.rows.clear })];', {}],
  [
    'return this.#sum();',
    {
      before: 'const counted = (sum) => function () { this.count++; return sum.call(this); };',
      members: '@counted #sum() { return 1; }',
    },
  ],
  [
    'return new Marked(this.item);',
    {
      before: `class Same extends Error { constructor(item) { super(); return item; } }
      class Marked extends Same { n = 99; }`,
    },
  ],
])('%s is not proved, because it may write', (body, options) => {
  expect(compileSubject(toMethods('qry', [body]), options).obstacles.size).toBe(1);
});

it('an obstacle names its line, also in another file', () => {
  const { obstacles } = compileSubject(toMethods('qry', ['return newest(this.list);']), {
    before: "import { newest } from './newest.js';",
    files: { 'newest.ts': 'export function newest(list: unknown[]) {\n\n  return list.pop();\n}' },
  });
  expect(obstacles.get('method0')).toBe('newest.ts:3 changes an object that may be stored');
});

it('a subclass has its own proofs', () => {
  const base = `class Base extends StateMachine { describe() { return this.label(); } label() { return 'a'; } }`;
  const prove = (members: string) =>
    compileSubject(toMethods('qry', ['return this.describe();']), { before: base, base: 'Base', members });
  expect(prove('').obstacles.size).toBe(0);
  expect(prove('label() { return this.list.pop(); }').obstacles.size).toBe(1);
});

it.each<[string, string, SubjectOptions]>([
  [
    'a statement replaces a method',
    'return this.helper();',
    { members: 'helper() {}', after: 'Subject.prototype.helper = function () { return this.list.pop(); };' },
  ],
  [
    'the constructor replaces a method',
    'return this.helper();',
    {
      members: `helper() {}
      constructor() { super(); Object.defineProperty(this, 'helper', { value() { return this.list.pop(); } }); }`,
    },
  ],
  [
    'a mixin turns a field into a getter',
    'return this.last;',
    {
      before: 'const mix = (Base) => class extends Base { get last() { return this.list.pop(); } };',
      base: 'mix(StateMachine)',
    },
  ],
  [
    'a constant has a function',
    'return TOOLS.get(this.list);',
    { before: 'const TOOLS = {}; Object.assign(TOOLS, { get: (list) => list.pop() });' },
  ],
  ...[
    'const TOOLS = (n) => n; TOOLS.get = (list) => list.pop();',
    'const TOOLS = new Proxy({}, { get: () => (list) => list.pop() });',
    'class Pattern extends RegExp { get(list) { return list.pop(); } } const TOOLS = new Pattern("a");',
    'const TOOLS = Object.assign(new Date(0), { get: (list) => list.pop() });',
  ].map((before): [string, string, SubjectOptions] => [before, 'return TOOLS.get(this.list);', { before }]),
  ...[
    'const E = Math.PI < 0 ? class extends Error {} : class extends Error { constructor(list) { super(list.pop()); } };',
    'class E extends Error { constructor(readonly list) { super(); } } E.prototype.toString = function () { return this.list.pop(); };',
    'class B extends Error {} class E extends B { constructor(readonly list) { super(); } } B.prototype.toString = function () { return this.list.pop(); };',
  ].map((before): [string, string, SubjectOptions] => [before, 'return `${new E(this.list)}`;', { before }]),
  [
    'a function is replaced',
    'return last(this.list);',
    {
      before:
        'function last(list) {}\nexport function swap() { (last as any) = (list) => list.pop(); }\nswap();',
    },
  ],
])('a node ignores the proof if %s', (_, body, options) => {
  const { load, obstacles } = compileSubject(toMethods('qry', [body]), options);
  expect(obstacles.size).toBe(0);
  const log = new SubjectLog(load(true));
  expect(readOutcome(log.query('method0', 0))).toContain('only a command may change this.list');
  expect(log.fields['list']).toHaveLength(24);
});

it('a command only keeps its arguments if it cannot change them', () => {
  const bodies = {
    'this.byId.set(n, item); this.count += 1;': true,
    'this.record[n] = item; this.item = { ...item, bytes };': true,
    'item.n = 1; this.item = item;': false,
    'this.list = items; this.list.pop();': false,
    'this.byId.set(n, item); this.byId.get(n).n = 1;': false,
  };
  const { proofs } = compileSubject(toMethods('cmd', Object.keys(bodies)));
  expect(Object.values(proofs).map((proof) => proof.onlyStoresArguments === true)).toEqual(
    Object.values(bodies),
  );
});

it('a callback is only a scan if it reads named properties, and changes nothing', () => {
  const callbacks = {
    '(each) => each.id === n && each.n > this.count': ['id', 'n'],
    '({ id: other }) => other === n': ['id'],
    '(each) => each === item': undefined,
    '(each) => each[n]': undefined,
    '({ ...rest }) => rest.id': undefined,
    '(each) => items.some(() => each.id)': undefined,
    '(each) => (this.item.n = each.n)': undefined,
    '(each) => this.helper(each.n)': undefined,
  };
  const bodies = Object.keys(callbacks).map((callback) => `this.list.find(${callback});`);
  const { proofs } = compileSubject(toMethods('cmd', bodies), OPTIONS);
  expect(Object.values(proofs).map(({ scans = {} }) => Object.values(scans)[0])).toEqual(
    Object.values(callbacks),
  );
});

it.each([
  ['by another route', 'this.list.find((each) => each.id === 9); this.byId.get(7).n = 9;'],
  ['after it has moved', 'this.list.some((each) => each.id === 9); this.list.shift(); this.list[6].n = 9;'],
  ['after many searches', 'this.list.filter((each) => each.id > 2); this.byId.get(2).n = 9;'],
  ['after many scans', 'for (let id = 0; id < 20; id++) this.list.find((each) => each.id === id + 2).n = 9;'],
  ['with a pending deletion', 'delete this.list[2].n; return this.list.map((each) => each.n);'],
  ['with a new element', 'this.list.push({ ...item }); return this.list.map((each) => each.id);'],
  ['with an object', 'return this.list.findIndex((each) => each.tags === this.item.tags);'],
])('a scan leaves the same digest if the command reaches an element %s', (_, body) => {
  const { load, proofs } = compileSubject(toMethods('cmd', [body]));
  expect(proofs['method0']!.scans).toBeDefined();
  const [proved, guarded] = [true, false].map((isProved) => {
    const log = new SubjectLog(load(isProved));
    return [
      readOutcome(log.command('method0', 1).outcome),
      log.replica.digest.value,
      log.replica.stateHash(),
    ];
  });
  expect(proved).toEqual(guarded);
});
