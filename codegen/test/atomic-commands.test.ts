import { symlinkSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { generate } from '../src/index.js';
import { getText, Workspace } from './workspace.js';

/** The body of a command, and further members of its class. */
type Case = string | readonly [body: string, members: string];

const PROVEN: readonly Case[] = [
  'this.n += by; this.onValue(key).notify(this.n); return this.n;',
  'const old = this.texts.get(key); this.texts.set(key, key); this.onValue(key).notify({ key, by }); return old;',
  'const row = this.rows.get(key); if (!row) throw new Error(`no ${key}`); row.n -= by; this.n++; return row.n;',
  'this.n = 0; for (const { n } of this.rows.values()) if (n > by) this.n++;',
  'for (const [id, row] of this.rows) if (row.n < this.context.time) this.rows.delete(id);',
  'for (let at = 0; at < by; at++) this.list.push({ n: Math.max(at, 1) }); return this.list.length;',
  'if (by > 0) { this.n++; return; } throw new RangeError(key);',
  'this.schedule(by, "run", key, by); this.n++;',
  'this.onValue(key).notify(this.list); this.n++;',
  'check(by); this.bump();',
  'this.n++; return this.rows.get(key)?.n ?? 0;',
];

const UNPROVEN: readonly Case[] = [
  'this.n++; if (by < 0) throw new Error();',
  'throw new Error(`${this.n++}`);',
  'this.bump(); check(by);',
  'check(this.n++);',
  'if (by > 0) this.texts.clear(); else by++; check(by);',
  'for (const row of this.list) { check(row.n); row.n--; }',
  'while (by > 0) { if (by > 1) { this.n++; break; } return; } throw new Error();',
  'switch (by) { case 1: this.n++; case 2: throw new Error(); }',
  'const alias = this.list; alias.pop(); check(by);',
  '[this.n] = [1]; check(by);',
  'this.list.forEach((row) => row.n++); check(by);',
  'this.n++; this.schedule(by, "run", key, by);',
  'this.n++; return this.list;',
  'this.n++; return [...this.texts.keys()];',
  'this.n++; this.onValue(key).notify({ rows: this.rows });',
  'this.n++; this.rows.get(key)!.n++;',
  'this.n++; this.rows.get(key).n++;',
  'const row = this.list[by]; this.n++; row.n++;',
  'this.n++; this.list.length = by;',
  'this.n++; this.list.push(...this.list);',
  'this.n++; key.repeat(by);',
  'this.n++; key += this.list;',
  'this.n++; if (by > 0) this.run(key, by - 1);',
  ['this.n++; this.big /= this.big;', 'big = 0n;'],
  ['this.n++; this.byKey.a.n++;', 'byKey: Record<string, Row> = {};'],
  ['const row: Row = this.loose; this.n++; row.n++;', 'loose: any = null;'],
  ['this.n++; this.late.n++;', 'late!: Row;'],
  ['this.n++; return this.risky;', 'get risky(): number { throw new Error(); }'],
  ['this.n++; const { risky } = this;', 'get risky(): number { throw new Error(); }'],
  ['if (this.row) { this.drop(); this.row.n++; }', 'row?: Row; drop() { this.row = undefined; }'],
  [
    'if (this.row) { this.drop(); const { row: { n } } = this; }',
    'row?: Row; drop() { this.row = undefined; }',
  ],
  ['this.bump();', 'override hook() { throw new Error(); }'],
  ['this.n++; this.wrapped();', '@wrap wrapped() {}'],
  ['this.n++; return this.texts.get(key);', '@cmd put(key: string) { this.texts.set(key, cut(key)); }'],
  ['this.n++; return "\\ud800";', ''],
  ['for (const row of this.list) row.n++;', '@cmd put() { this.list.push(Object.freeze({ n: 1 })); }'],
];

const BASE = `
import { cmd, event, StateMachine, sub, type Unchecked } from 'decoraft';
export interface Row { n: number }
function check(n: number) { if (n < 0) throw new Error(); }
function cut(text: string) { return text.slice(0, 1); }
function wrap(...args: unknown[]) {}
abstract class Base extends StateMachine {
  n = 0;
  texts = new Map<string, string>();
  rows = new Map<string, Row>();
  list: Row[] = [];
  @sub onValue = event<(key: string) => Unchecked>();
  bump() { this.n++; this.hook(); return this.n; }
  hook() {}
}`;

test('a command is atomic only if nothing can throw after its first change', () => {
  const cases = [...PROVEN, ...UNPROVEN];
  const classes = cases.map((given, at) => {
    const [body, members = ''] = [given].flat();
    return `export class M${at} extends Base { ${members} @cmd run(key: string, by: number): Unchecked { ${body} } }`;
  });
  const workspace = new Workspace({ 'a.machine.ts': [BASE, ...classes].join('\n') });
  symlinkSync(
    fileURLToPath(new URL('../../node_modules', import.meta.url)),
    workspace.path('node_modules'),
    'junction',
  );
  const result = generate({ cwd: workspace.root });
  expect(result.problems).toEqual([]);
  expect(cases.filter((_, at) => getText(result, `m${at}.operations.ts`)?.includes("'run'"))).toEqual(PROVEN);
});
