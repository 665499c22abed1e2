/** Writes random methods for the class of `subject.ts`. In the grammar, `<name>` stands for one choice of that name. */
import type { Random } from 'decoraft/internal/base';
import type { Method, SubjectOptions } from './subject.js';

/** The first four choices of an expression contain no further one. */
const GRAMMAR: Readonly<Record<string, readonly string[]>> = {
  number: [
    'n',
    '1',
    '3',
    'this.count',
    '<item>.n',
    '<item>.id',
    '<list>.length',
    '(<number> + <number>) % 9',
    '<map>.size',
    '<list>.findIndex(<test>)',
    '<list>.indexOf(<item>)',
    '<list>.reduce((sum, each) => sum + each.n, 0)',
    'Math.max(0, ...<list>.map((each) => each.id))',
    'this.bytes[<number> % 4]',
    'this.when.getTime()',
    'this.total',
    'LIMITS.most',
    'Number(<item> === <item>)',
    'this.rows.size',
  ],
  item: [
    'this.item',
    'item',
    'x',
    'this.record.a',
    'this.list[<number> % 3]',
    'this.twice[<number> % 5]',
    'items[<number> % 5]',
    '(<map>.get(<number>) ?? <item>)',
    '(<list>.find(<test>) ?? <item>)',
    '(this.list.find(<test>) ?? <item>)',
    '(this.twice.find(<test>) ?? <item>)',
    '(<list>.findLast(<test>) ?? <item>)',
    '(<list>.at(-1) ?? <item>)',
    '({ ...<item> })',
    '({ id: <number>, n: 1, tags: <item>.tags })',
    '(<number> > 2 ? <item> : <item>)',
    '(<item> as never as typeof item)',
    'structuredClone(<item>)',
    'same(<item>)',
    'this.#pick(<list>)',
    '(() => <item>)()',
  ],
  list: [
    'this.list',
    'items',
    'l',
    'this.twice',
    '[...<list>]',
    '[<item>, <item>]',
    '[...<map>.values()]',
    '<list>.filter(<test>)',
    'this.list.filter(<test>)',
    '<list>.slice(<number>)',
    '<list>.toSorted((a, b) => a.n - b.n)',
    '[...<list>].sort((a, b) => b.id - a.id)',
    '<list>.map((each) => <item>)',
    'Object.values(this.record)',
    '(n > 7 ? [] : this.list)',
    '(<number> > 2 ? <list> : [])',
    '(<list> || [])',
    'same(<list>)',
    'this.filter(this.list)',
  ],
  map: [
    'this.byId',
    'this.byId',
    'm',
    'm',
    'new Map(<map>)',
    'new Map(<list>.map((each) => [each.id, each]))',
  ],
  test: [
    '(each) => each.id === n',
    '(each) => each.n > 1',
    '({ id }) => id > n',
    '(each) => each.id === 2',
    '(each) => each.tags.length > <number>',
    '(each) => each.tags === <item>.tags',
    '(each) => each === <item>',
    '(each, at) => at > <number> && each.when === undefined',
    '(each) => { total += each.n; return each.id === n + 9; }',
  ],
  read: [
    'out.push(<number>);',
    'out.push(<item>);',
    'out.push(<list>, total);',
    'out.push([...<map>.keys()], this.ids.has(<number>), [...this.ids]);',
    'out.push(this.bytes, this.when, JSON.stringify(<item>));',
    'x = <item>;',
    'l = <list>;',
    'm = <map>;',
    '[x] = [<item>];',
    'for (const each of <list>) { if (++rounds > 9) break; x = each; <statement> }',
    '<list>.slice(0, 3).forEach((each) => { x = each; <statement> });',
    'if (<number> > 2) { <statement> } else { <statement> }',
    'try { <statement> throw new Error("caught"); } catch { <statement> }',
    '{ const later = () => { <statement> }; <statement> later(); }',
    '{ const { list, item: held } = this; l = list; x = held; }',
    'if (<number> === 3) throw new Refusal(<item>);',
    'if (<number> === 4) throw new DecoraftError("NotFound", "none", { data: <list> });',
    'out.push(this.rows.get(<number>));',
    'out.push(this.key && ref.asSystem(Subject, "things", "ab"[n % 2]).look(n, <item>, bytes, items));',
  ],
  write: [
    '<item>.n = <number>;',
    '<item>.n++;',
    '--this.item.n;',
    'x.id += 1;',
    '<item>.tags.push("more");',
    '<item>.tags = <item>.tags;',
    'delete <item>.when;',
    'delete <item>.n;',
    'Object.assign(<item>, { n: 7 });',
    '<list>.push(<item>);',
    'l.push(<item>);',
    'l.reverse();',
    '<list>.sort((a, b) => a.n - b.n);',
    '<list>.splice(<number>, 1);',
    '<list>.shift();',
    '<list>[<number> % 3] = <item>;',
    '[l[0], l[1]] = [<item>, <item>];',
    '<map>.set(<number>, <item>);',
    'm.delete(<number>);',
    'touch(<item>);',
    'touch(this.item);',
    'this.list.sort((a, b) => a.n - b.n);',
    'this.bump();',
    'this.list.some((each) => { x.tags = []; return each.tags === x.tags; });',
    'this.list.find((each) => { this.bump(); return each.n > 3; });',
    'this.when.setTime(<number>);',
    'this.bytes[0] = <number>;',
    'this.bytes.subarray(1).fill(9);',
    'new Uint8Array(this.bytes.buffer).fill(8);',
    'bytes.extra = 1;',
  ],
  store: [
    'this.count += <number>;',
    'this.item = <item>;',
    'this.item = item;',
    'this.list = <list>;',
    'this.list.push(<item>);',
    'this.list.unshift(item, ...items);',
    'this.list.splice(<number>, 1);',
    'this.byId.set(<number>, <item>);',
    'this.byId.set(n, item);',
    'this.byId.delete(<number>);',
    'this.record.b = <item>;',
    'this.record.c = { id: n, n, tags: item.tags, bytes };',
    'delete this.record.c;',
    'this.ids.add(<number>); this.ids.delete(<number>);',
    'this.bytes = bytes;',
    'this.extra = [bytes, bytes.subarray(n % 2 ? 1 : 999)];',
    'this.extra = items; this.extra.push(<item>);',
    'this.extra = () => 1;',
    'this.rows.set(<number>, <item>);',
    'this.onNote().notify(<item>);',
    'this.schedule(9_000, "rest", n, <item>, bytes, []);',
    'if (this.key) ref.asSystem(Subject, "things", "b").rest(n, <item>, bytes, []);',
  ],
  trick: [
    '<list>["pu" + "sh"](<item>);',
    'Array.prototype.push.call(<list>, <item>);',
    '{ const { push } = l; [<item>].forEach(push, this.list); }',
    '({ get: ({}).constructor.assign }).get(<item>, { n: 8 });',
    '{ const o = {}; o["g" + "et"] = ({})["construc" + "tor"]["ass" + "ign"]; o.get(<item>, { n: 8 }); }',
    'Object.fromEntries([["slice", () => this.list]]).slice().reverse();',
    '({ filter: () => this.list }).filter().pop();',
    '({ get n() { return x.n++; } }).n;',
    'Reflect.set(<item>, "n", 9);',
    'Object.freeze(<item>);',
    'Object.defineProperty(this, "hidden", { value: 1, configurable: true });',
    '{ const self = this; self.count++; }',
    'for (this.count of [4]);',
    'for (x.n in { 6: 1 });',
    '({ n: x.n } = { n: 6 });',
    '{ let own = []; const fill = () => own.push(item); own = this.list; fill(); }',
    '{ var twice = []; var twice = this.list; twice.pop(); }',
    '{ function reset(list = []) { list.length = 1; } reset(this.list); }',
    'TOOLS.get(<item>);',
    'KEPT.push(item); KEPT[0].n++;',
    'structuredClone(0, { transfer: [this.bytes.buffer] });',
    'new Spoiler(<item>);',
  ],
};

export const RANDOM_OPTIONS: SubjectOptions = {
  before: `import { same, touch } from './helpers.js';
const LIMITS = { most: 4 };
const TOOLS = { get(item) { item.n = 0; } };
const KEPT = [];
class Refusal extends Error { code = 'refused'; constructor(data) { super('no'); this.data = data; } }
class Spoiler extends Error { constructor(item) { super(); item.n = 5; } }`,
  members: `get total() { return this.list.length; }
  #pick(list) { return list[0] ?? this.item; }
  filter(list) { return list; }
  bump() { this.count += 1; this.list[4].n = { big: 1 }; }`,
  files: {
    'helpers.ts': 'export const same = (value) => value;\nexport function touch(item) { item.n = 2; }',
  },
};

/** The methods that random ones call. */
const FIXED: readonly Method[] = [
  { kind: 'qry', name: 'look', body: 'return [this.count, this.list.filter((each) => each.n === item.n)];' },
  { kind: 'cmd', name: 'rest', body: 'this.count += 1;' },
];

/** The kinds of statements that a command draws from. */
const MIXES = [
  ['read', 'store'],
  ['store'],
  ['read', 'store', 'write'],
  ['read', 'store', 'store', 'write', 'trick'],
];

/** Each way to write, and a write through each way to reach an object. */
const WRITES = [
  ...['write', 'store', 'trick'].flatMap((name) => GRAMMAR[name]!),
  ...GRAMMAR['list']!.flatMap((list) => [`(${list}).pop();`, `{ const own = ${list}; own.reverse(); }`]),
  ...GRAMMAR['item']!.map((item) => `(${item}).n = 9;`),
];

/** Returns `count` commands, `count` queries that only read, and a query for each of {@link WRITES}. */
export function writeMethods(random: Random, count: number): readonly Method[] {
  const pick = <Choice>(choices: readonly Choice[]): Choice =>
    choices[Math.floor(random() * choices.length)]!;
  const write = (kind: Method['kind'], mix: readonly string[], template: string) => {
    const expand = (text: string, depth: number): string =>
      text.replaceAll(/<(\w+)>/g, (_, name: string) => {
        const choices = GRAMMAR[name === 'statement' ? pick(mix) : name]!;
        return expand(pick(depth > 2 ? choices.slice(0, 4) : choices), depth + 1);
      });
    const start = `const out = []; let rounds = 0, total = 0, x = ${pick(['this.item', '{ ...this.item }', 'item'])};
      let l = ${pick(['this.list', '[...this.list]', '[...items]'])}, m = ${pick(['this.byId', 'new Map()'])};`;
    return { kind, body: `${start}\n${expand(template, 0)}\nreturn out;` };
  };
  const statements = (): string => '<statement>\n'.repeat(pick([1, 2, 3, 5]));
  const methods = [
    ...Array.from({ length: count }, () => write('cmd', pick(MIXES), statements())),
    ...Array.from({ length: count }, () => write('qry', ['read'], statements())),
    // A second write would hide a mistake of the proof.
    ...WRITES.map((text) => write('qry', ['read'], pick([text, `<statement>\n${text}`]))),
  ];
  const shuffled = methods.map((method) => ({ method, rank: random() })).toSorted((a, b) => a.rank - b.rank);
  return [...FIXED, ...shuffled.map(({ method }, at) => ({ ...method, name: `${method.kind}${at}` }))];
}
