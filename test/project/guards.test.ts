/** The statements that `decoraft release` adds, in a bundle that runs without a node. */
import { callGuard, isMarkedForeign, MAX_CALL_DEPTH, UNLIMITED_DEPTH } from 'decoraft/internal/base';
import { toSourceStack } from 'decoraft/internal/state-machine';
import { once } from 'node:events';
import { compileFunction } from 'node:vm';
import { Worker } from 'node:worker_threads';
import { afterEach, expect, it } from 'vitest';
import { release } from './released-function.js';

afterEach(() => {
  const { depth } = callGuard;
  Object.assign(callGuard, {
    depth: 0,
    maxDepth: UNLIMITED_DEPTH,
    fault: undefined,
    signal: new Int32Array(1),
  });
  expect(depth).toBe(0);
});

it.each([
  'const f = () => ({ a: 1 }); class A { g = () => this; h = class {} } return [f(), f.name, new A().g.name, new A().h.name]',
  'function f(a, { b = String(a) } = Object()) { return [this, b, arguments.length] } return [f.name, f.length, f.call(1, 2)]',
  'class A { m() { return 1 } } class B extends A { x = super.m(); constructor() { super(); this.y = new.target.name } } return { ...new B() }',
  'let n = 0; a: for (const i of [1, 2]) for (;;) if (n++) continue a; else do n++; while (n < 5); return n',
  'const f = (...all) => all; return [f(0, ...new Set([1]), ...f(2)), f.apply(0, null), new Array(..."ab")]',
  'var f; function f() { return 1 } return f()',
  'try { throw { a: 1 } } catch ({ a }) { return a }',
  'try { throw undefined } catch { return 1 }',
  'try { new Array(-1) } catch (error) { throw error } finally { return 2 }',
  'function* g() { try { yield (yield) + 1 } catch (e) { yield e } finally { yield 9 } } function* h() { return yield* g() } const i = h(); return [i.next(), i.next(1), i.throw(5), i.return(6), i.next()]',
  'function* g() { yield* [1, 2] } const [first] = g(); return [first, function* () {}.constructor.name, g().next()]',
  'const sum = (n) => { let s = 0; for (let i = -1; i <= n; i++) s += i; return s }; return [-2, 63, 64, 200.5, "70", 70n, NaN].map(sum)',
  'let s = 0; if (s < 1) for (var i = 0; i < 500; i++) { if (i % 2) continue; if (i > 99) break; s += i } else s = 1; return [s, i]',
  'const a = [1]; for (let i = 0; i < a.length; i++) if (i < 99) a[i + 1] = i; return a',
  'const a = [1, 2, 3], b = a; let n = 9, s = 0; for (let i = 0; i < a.length; i++) b.length--; for (let i = 0; i < n; i++) n--; for (let i = 0; i < 3; i++) s += a; return [a, n, s]',
])('keeps the meaning of %s', (body) => {
  const plain = compileFunction(`'use strict'; ${body}`)();
  expect(release(body)()).toEqual(plain);
  expect(callGuard.fault).toBeUndefined();
});

it.each([
  'const f = () => input-- && f(); f()',
  'const f = () => input-- && [0].map(f); f()',
  'return { get a() { return input-- && this.a } }.a',
  'return `${{ toString() { return input-- && `${this}` } }}`',
  'function f(a = input-- && f()) {} f()',
  'function f({ a = input-- && f({}) }) {} f({})',
  'class A { a = input-- && new A() } new A()',
  'function* g() { yield; if (input--) yield* g() } Array.from(g())',
  'function* g() { yield; if (input--) for (const a of g()) yield a } Array.from(g())',
  'function f() { return input-- && +this } return +{ valueOf: f }',
])('limits the depth of %s', (body) => {
  const run = release(body);
  callGuard.maxDepth = MAX_CALL_DEPTH;
  run(MAX_CALL_DEPTH - 5);
  expect(() => run(MAX_CALL_DEPTH)).toThrow(RangeError);
  expect(callGuard.fault?.stack).toContain('$$enter');
});

it.each([
  'const f = () => { try { f() } catch { f() } }; f()',
  'const f = () => { try { f() } catch ({ message }) { f() } }; f()',
  'const f = () => { try { f() } finally { return f() } }; f()',
  'const f = () => f(); for (;;) try { throw 1 } catch { f() } finally { continue }',
])('no handler hides the fault of %s', (body) => expectFault(body));

// V8 collects the whole heap several times before it refuses the allocation.
it('no handler hides the fault of a huge allocation', { tags: 'slow' }, () =>
  expectFault('try { input(new ArrayBuffer(2 ** 52)) } catch {}'),
);

function expectFault(body: string): void {
  const run = release(body);
  for (const maxDepth of [MAX_CALL_DEPTH, UNLIMITED_DEPTH]) {
    Object.assign(callGuard, { maxDepth, fault: undefined });
    expect(run).toThrow(RangeError);
    expect(callGuard.fault).toBeInstanceOf(RangeError);
  }
}

it.each([
  'Math.max(...input)',
  'Math.max(...input.keys())',
  'Math.max.apply(null, input)',
  'new Array(...input)',
])('limits the arguments of %s well below the size of the stack', (call) => {
  const run = release(`try { return ${call} } catch {}`);
  callGuard.maxDepth = MAX_CALL_DEPTH;
  run(Array.from({ length: 49_000 }, () => 1));
  expect(() => run(Array.from({ length: 50_000 }, () => 1))).toThrow(RangeError);
  expect(callGuard.fault).toBeInstanceOf(RangeError);
});

it('handles other errors while an earlier fault remains', () => {
  callGuard.fault = new RangeError('earlier');
  expect(release('try { null.a } catch { input++ } finally { return input }')(1)).toBe(2);
});

it('another thread stops a loop that the engine has optimised', async () => {
  const shared = new Int32Array(new SharedArrayBuffer(8));
  callGuard.signal = shared.subarray(0, 1);
  const program = `const shared = require('node:worker_threads').workerData;
    while (Atomics.load(shared, 1) < 1e7);
    Atomics.store(shared, 0, 1);`;
  await once(new Worker(program, { eval: true, workerData: shared }), 'online');
  const run = release('for (let i = 0; ; i = (i + 1) | 0) try { input[1] = i } catch {}');
  expect(() => run(shared)).toThrow('the call was stopped');
});

it.each([
  ['a = a * b', 1, 64],
  ['a = a * b', 1n, 1],
  ['a = -a', 1n, 1],
  ['a += b', 'text', 1],
  ['if (input.a < input.b) break', 'text', 1],
  ['if (input.a * input.b < 0) break', 1n, 1],
  ['a = [a]', 1, 1],
  ['a = String(b)', 1, 1],
])('a loop with %s on %o stops within %i rounds', (statement, value, rounds) => {
  for (const head of ['for (let i = 0; i < 1e3; i++)', 'while (input.signal[0] < 1e3)']) {
    const run = release(`let { a, b } = input; ${head} { input.signal[0]++; ${statement} }`);
    callGuard.signal[0] = 0;
    expect(() => run({ a: value, b: value, signal: callGuard.signal })).toThrow('the call was stopped');
    expect(callGuard.signal[0]).toBe(rounds);
  }
});

it('maps each frame to its source, also where the bundler has joined lines', () => {
  const body = [
    '// A comment.',
    'return [1]',
    '.map((a) => String(a))',
    ".map(require('./a ü.js').fail)",
    '.join()',
  ];
  const run = release(body.join('\n'), { 'a ü.js': '\nexport const fail = (a) =>\na.at(9)\n.length;' });
  let stack = '';
  try {
    run();
  } catch (error) {
    stack = toSourceStack((error as Error).stack!);
  }
  expect(stack).toMatch(/a ü\.js:4\)? \[release 1]\n.*\n.*at main \(main\.js:4\) \[release 1]/);
  expect(toSourceStack('at decoraft-release-1-0:3:4')).toBe('at decoraft-release-1-0:3:4');
});

it('marks the errors of a library as foreign, but not those that it passes on', () => {
  const library = `export function attempt(callback) {
  if (!callback) throw new Error('of the library');
  try { callback(); } catch (error) { throw error; }
}`;
  const body = `const { attempt } = require('attempts');
const catchError = (callback) => { try { attempt(callback); } catch (error) { return error; } };
return [catchError(), catchError(() => { throw new Error('of the application'); })];`;
  const errors = release(body, { 'node_modules/attempts/index.js': library })() as Error[];
  expect(errors.map((error) => [error.message, isMarkedForeign(error)])).toEqual([
    ['of the library', true],
    ['of the application', false],
  ]);
});
