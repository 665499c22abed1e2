import { toJson } from 'decoraft/internal/protocol';
import { runInThisContext } from 'node:vm';
import { expect, test } from 'vitest';
import { compile } from './judge.js';
import { PAGES } from '../../support/documentation.js';
import { MachineProject } from './machine-project.js';

const SECTION = PAGES.get('docs/machines/values.md')!.split('\n## Checks of types')[1]!.split('\n## ')[0]!;
const NOTHING = 'nothing';

/** A type, an argument, and the value that the command receives; by default, the argument. */
const ROWS: readonly (readonly string[])[] = [
  ...SECTION.match(/^\| `.*/gm)!.map((row) =>
    row
      .split(/(?<!\\)\|/)
      .slice(1, -1)
      .map((cell) => cell.trim().replaceAll(/^`+ ?| ?`+$|\\/g, '')),
  ),
  ['number', '5'],
  ['"tea" | "coffee"', '"beer"', NOTHING],
  ['{ email: string } | { phone: string }', '{ email: "a", phone: "1" }'],
  ['{ email: string } | { phone: string }', '{ email: "a", phone: 1 }', '{ email: "a" }'],
  [
    '{ ok: true; id: number } | { ok: false; why: string }',
    '{ ok: true, id: 1, why: "" }',
    '{ ok: true, id: 1 }',
  ],
  ['{ card: string; iban?: never }', '{ card: "1", iban: "2" }', NOTHING],
  ['Partial<Record<"en" | (string & {}), string>>', '{ en: "Hi", fr: "Salut" }'],
  ['Record<number, string>', '{ 1: "a", one: "b" }', '{ 1: "a" }'],
  // As in the compiler, a placeholder ends where the next fixed text first occurs.
  ['`${string}-${number}`', '"a-b-1"', NOTHING],
  ['{ user: string } | { user: string; until: Date }', '{ user: "a", until: new Date(0) }'],
  ['{ from: Date } | { to: Date; by: string }', '{ from: new Date(0), to: new Date(1) }'],
  ['{ a: { b: 1 } } | { a: { c: bigint } }', '{ a: { b: 1, c: 2n, d: 3 } }', '{ a: { b: 1, c: 2n } }'],
  ['{ a?: 1 } | { b: 1; c: 1 }', '{ b: 1 }', '{}'],
  ['({ kind: "a" } | { kind: "b" }) & { kind: "a" }', '{ kind: "b" }', NOTHING],
  ['Access', '3'],
  ['Access', '4', NOTHING],
  ['Bits', '5'],
  ['Bits', '0x80000000 | 1'],
  ['Date', 'new Date(8.64e15)'],
  ['{ kind: 1 } | { kind: 1; a: 1 } | Record<string, Date>', '{ kind: 1, b: new Date(0) }'],
  ['Size', '384', NOTHING],
  ['typeof Size', '{ S: 128, M: 256, L: 512 }'],
  ['{ a: 1 } & { __brand: "A" }', '{ a: 1 }'],
  ['Counted', '6', NOTHING],
  ['Exclude<Shop.Locale, Shop.Locale.None>', '"en"'],
  ['Exclude<Shop.Locale, Shop.Locale.None>', '""', NOTHING],
  ['Record<Id, number>', '{ ada: 1 }'],
  ['Frozen<{ id: Id; at: Date }>', '{ id: "a", at: new Date(0) }'],
  ['Readonly<Map<string, Date>>', 'new Map([["a", new Date(0)]])'],
  ['[string, number?]', '["a", undefined]'],
  ['string[] & { 0: string }', '[]', NOTHING],
  ['Omit<[number, string], "push">', '[1, "a"]'],
  ['number[] & { length: 2 }', '[1, 2, 3]', NOTHING],
  ['Intl.CollatorOptions', '{ numeric: true }'],
  ['Unchecked<{ properties: Record<string, any> }>', '{ properties: { a: [1] } }'],
];

const DECLARATIONS = `
  export enum Access { Read = 1 << 0, Write = 1 << 1 }
  enum Size { S = 128, M = 256, L = 512 }
  enum Bits { A = 1, B = 2, C = 4, D = 0x80000000 }
  enum Counted { A = 1, B = 2, C = 3, D = 4, E = 5 }
  export namespace Shop { export enum Locale { 'en-US' = 'en', Swiss = 'de', None = '' } }
  type Id = string & { readonly __brand: 'Id' };
  type Frozen<Item> = { readonly [Key in keyof Item]: Frozen<Item[Key]> };`;

const evaluate = (text: string): unknown => (text === NOTHING ? text : runInThisContext(`(${text})`));

test(
  'commands receive the values of the table, over the socket and over HTTP',
  { tags: 'long' },
  async () => {
    const project = new MachineProject();
    const commands = ROWS.map(([type], at) => `@cmd keep${at}(value: ${type}) { this.last = value; }`);
    const source = `export class Keeper extends StateMachine { last: unknown; @qry get() { return this.last; } ${commands.join('\n')} }`;
    expect(project.generate(DECLARATIONS + source).problems).toEqual([]);
    expect(compile(project.directory, 'generated/keeper.client.ts')).toEqual([]);
    await using running = await project.start();
    const { api, client } = running;
    for (const [at, [type, sent = '', received = sent]] of ROWS.entries()) {
      const request = {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: toJson({ value: evaluate(sent) }),
      };
      const overHttp = (await fetch(`${api}/keeper/keep${at}`, request)).ok ? await client.get() : NOTHING;
      const overSocket = await client[`keep${at}`](evaluate(sent)).then(
        () => client.get(),
        () => NOTHING,
      );
      expect.soft([overSocket, overHttp], type).toStrictEqual([evaluate(received), evaluate(received)]);
    }
  },
);

test(
  '1,500 types that refer to each other are generated, served and compared',
  { tags: 'long' },
  async () => {
    const project = new MachineProject();
    const createSource = (id: string): string =>
      Array.from(
        { length: 1_500 },
        (_, at) =>
          `export interface Model${at} { id${at}: ${at === 1_400 ? id : 'string'}; next: Model${(at + 1) % 1_500} | null }\n`,
      ).join('') +
      'export class Keeper extends StateMachine { last?: Model0; @cmd keep(value: Model0) { return (this.last = value); } }';
    expect(project.generate(createSource('string')).problems).toEqual([]);
    {
      await using running = await project.start();
      const value = { id0: 'a', next: { id1: 'b', next: null } };
      expect(await running.client.keep(value)).toEqual(value);
      expect(await (await fetch(`${running.api}/openapi.json`)).text()).toContain('KeeperModel1499');
    }
    expect(project.generate(createSource('number')).problems).toMatchObject([{ code: 'field-changed' }]);
    expect(project.generate(createSource('string | number')).problems).toEqual([]);
  },
);

test('an enum in the state may grow at its end, but not renumber its members', { tags: 'long' }, () => {
  const project = new MachineProject();
  const generate = (members: string) =>
    project.generate(`enum Priority { ${members} }
      export class Keeper extends StateMachine { tasks: { priority: Priority }[] = []; @cmd keep() {} }`)
      .problems;
  expect(generate('Low, High')).toEqual([]);
  expect(generate('Low, Middle, High')[0]?.message).toContain('Priority.High was 1 and is 2 now');
  expect(generate('Low, High, Middle')).toEqual([]);
});
