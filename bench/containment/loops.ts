/**
 * `npm run bench -- loops`: the CPU time of released loops, as a multiple of that of their sources.
 * The two versions take turns, and the median of their ratios counts.
 */
import { callGuard } from 'decoraft/internal/base';
import { compileFunction } from 'node:vm';
import { release } from '../../test/project/released-function.js';

const PAIRS = 31;
const ROUNDS = 5_000_000;

const LOOPS = {
  sum: 'for (let i = 0; i < n; i++) s = (s + i) | 0;',
  remainder: 'for (let i = 0; i < n; i++) s += i % 7;',
  hash: 'for (let i = 0; i < n; i++) s = Math.imul(s ^ i, 16777619);',
  array: 'for (let j = 0; j < n; j += list.length) for (let i = 0; i < list.length; i++) s ^= list[i];',
  grid: 'for (let j = 0; j < n; j += 24) for (let i = 0; i < 24; i++) if (list[i] > 11) s++;',
  'for of': 'for (let j = 0; j < n; j += list.length) for (const item of list) s ^= item;',
  while: 'let i = n; while (i > 0) s += i-- % 7;',
  helper: 'const mix = (a, b) => (a * 31 + b) & 0xffff; for (let i = 0; i < n; i++) s = mix(s, i);',
};

const list = Array.from({ length: 1_000 }, (_, at) => at);

function measure(run: Function): number {
  const start = process.cpuUsage();
  run({ list, n: ROUNDS });
  const { system, user } = process.cpuUsage(start);
  return system + user;
}

callGuard.signal = new Int32Array(new SharedArrayBuffer(4));
for (const [name, loop] of Object.entries(LOOPS)) {
  const body = `const { list, n } = input; let s = 0; ${loop} return s;`;
  const source = compileFunction(`'use strict'; ${body}`, ['input']) as (input: object) => number;
  const released = release(body);
  for (let count = 0; count < 3_000; count++) for (const run of [source, released]) run({ list, n: 1_000 });
  const ratios = Array.from({ length: PAIRS }, () => measure(released) / measure(source));
  console.log(name.padEnd(10), ratios.toSorted((one, other) => one - other)[PAIRS >> 1]!.toFixed(2));
}
