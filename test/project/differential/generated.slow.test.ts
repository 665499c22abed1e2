/** Random top-level statements over objects, functions and arrays give the same in a release as in Node.js. */
import * as fc from 'fast-check';
import { expect, it, onTestFinished } from 'vitest';
import { scaled, SEED } from '../../support/seeds.js';
import { Comparison, type Program } from './compare.js';

/** Shows all that code can observe of a value, with numbers for identities. It calls each function once. */
const SHOW = `function show(value, seen = []) {
  if (Object(value) !== value) return String(value);
  if (seen.includes(value)) return '#' + seen.indexOf(value);
  seen.push(value);
  const properties = Reflect.ownKeys(value)
    .filter((key) => !['length', 'name', 'prototype'].includes(key))
    .map((key) => key + (Object.keys(value).includes(key) ? ':' : '~') + show(value[key], seen));
  const inherited = show(Object.getPrototypeOf(value)?.a, seen);
  const result = typeof value === 'function' ? show(value(), seen) : '';
  return [Array.isArray(value), typeof value === 'function' || Object.isExtensible(value), properties, inherited, result].join(' ');
}`;

/** Calls share the functions that no statement has changed, so a call cannot change one. */
const SPARE = "const spare = (value) => (typeof value === 'function' ? {} : Object(value));";

/** `$x` and `$y` are earlier variables, `$k` is a key, and `$n` is a number. */
const VALUES = [
  '{}',
  '[$n]',
  '{ $k: $x }',
  '[$x, $y]',
  '{ ...$x }',
  '$x',
  'Object($x.$k)',
  '() => $n',
  '() => $x',
  '{ $k: () => $n }',
  'function () { return $x.$k; }',
  '((n) => () => ++n)($n)',
  '((held) => () => held)($x)',
  'Object.create($x)',
  'Object.freeze({ $k: $n })',
  'Object.freeze([$x])',
  'Object.keys($x)',
  '{ n: 0, get $k() { return Reflect.set(this, "n", this.n + 1) && this.n; } }',
  '[show($x)]',
];
const EFFECTS = [
  'Reflect.set($x, "$k", $n)',
  'Reflect.set($x, "$k", $y)',
  'Reflect.set(Object($x.$k), "$k", $n)',
  'Reflect.deleteProperty($x, "$k")',
  'Reflect.defineProperty($x, "$k", { value: $n, enumerable: false })',
  'Reflect.setPrototypeOf($x, { a: $n })',
  'typeof $x === "function" && $x()',
  'Array.isArray($x) && Reflect.set($x, $x.length, $y)',
  'typeof $x === "object" && Object.freeze($x)',
  '(slot = $x)',
  'marks.set($x, $n)',
];

const holes = { x: fc.nat(), y: fc.nat(), k: fc.constantFrom('a', 'b'), n: fc.nat(9) };
const effect = fc.record({ ...holes, template: fc.constantFrom(...EFFECTS) });
const declaration = fc.record({
  ...holes,
  template: fc.constantFrom(
    ...VALUES.map((value) => `const $new = ${value}`),
    'function $new() { return $n; }',
  ),
});
const steps = fc.record({
  top: fc.array(fc.oneof(declaration, effect), { minLength: 4, maxLength: 14, size: 'max' }),
  calls: fc.array(effect, { minLength: 4, maxLength: 4 }),
});

type Step = typeof effect extends fc.Arbitrary<infer Value> ? Value : never;

function toProgram({ calls, top }: { top: readonly Step[]; calls: readonly Step[] }): Program {
  const names = ['v0'];
  const fill = ({ k, n, template, x, y }: Step): string => {
    const values = { k, n, x: names[x % names.length], y: names[y % names.length], new: `v${names.length}` };
    if (template.includes('$new')) names.push(values.new);
    return template.replaceAll(/\$(new|[knxy])/g, (_, hole: keyof typeof values) => String(values[hole]));
  };
  const lines = [
    'const marks = new WeakMap();',
    'let slot;',
    'const v0 = {};',
    ...top.map((step) => `${fill(step)};`),
  ];
  const showAll = `show([${names.toReversed().join()}, slot, ${names.map((name) => `marks.get(${name})`).join()}])`;
  const spareFunctions = (step: Step): Step => ({
    ...step,
    template: step.template.replace(/(?<=^Reflect\.\w+\()(?:\$x|Object\(.*?\))/, 'spare($&)'),
  });
  // A call that reads one variable, or changes one first, finds the statements that run too late or never.
  const expressions = [
    ...names.map((name) => `show(${name})`),
    ...calls.map((step) => `(${fill(spareFunctions(step))}, ${showAll})`),
  ];
  return {
    title: lines.join('\n'),
    files: { 'main.ts': `${lines.join('\n')}\n${SHOW}\n${SPARE}` },
    expressions,
  };
}

it('gives each call what Node.js gives', { tags: 'sampled', timeout: 1_200_000 }, async () => {
  const programs = (await fc.sample(steps, { numRuns: scaled(300), seed: SEED })).map(toProgram);
  const comparison = new Comparison(programs);
  onTestFinished(() => comparison.remove());
  for (const program of programs) {
    const expected = comparison.getExpected(program);
    const message = `seed ${SEED}:\n${program.title}\n${program.expressions.join('\n')}`;
    expect(await comparison.runRelease(program), message).toEqual([expected, expected]);
  }
});
