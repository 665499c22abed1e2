import { PROBLEM_CODES } from '@decoraft/codegen';
import { expect, test } from 'vitest';
import { compile } from './judge.js';
import { MachineProject } from './machine-project.js';

const DECLARATIONS = `
  import type { Secret } from 'decoraft';
  import { z } from 'zod';
  interface Feature { properties: Record<string, any> }
  interface Page<Item> { items: Item[] }
  interface Button { label: string; onClick(): void }
  interface Nest<Item> { item: Item; left?: Nest<Item[]>; right?: Nest<{ item: Item }> }
  interface Chain<Item> { item: Item; next?: Chain<Item> }
  class Money { cents = 0; }
  enum Seat { Window, Aisle }
  export type TakenData = { free: Seat };
  interface Taken { code: 'Taken'; data: { free: Seat } }
  interface NamedTaken { code: 'Taken'; data: TakenData }
  const user = z.object({ id: z.string().brand() });
  abstract class Store<Item> extends StateMachine { @cmd put(value: Item) {} }
  abstract class MarkedStore<Item> extends StateMachine { @cmd put(value: Unchecked<Item>) {} }
`;

const body = (members: string): string => ` extends StateMachine { ${members} }`;
const takes = (type: string): string => body(`@cmd put(value: ${type}) {}`);
const throws = (type: string): string => body(`\n/** @throws {${type}} */\n@cmd put() {}`);
const marked = (code: string, type: string) =>
  [code, takes(type), 'whole type into `Unchecked', takes(`Unchecked<${type}>`)] as const;

const warned = (code: string, type: string) =>
  [
    [
      code,
      takes(type),
      '`input` schema',
      body(`@cmd({ input: z.string().uppercase() }) put(value: ${type}) {}`),
    ],
    [
      code,
      takes(type),
      `decoraft-allow ${code}`,
      body(`\n// decoraft-allow ${code}: unused\n@cmd put(value: ${type}) {}`),
    ],
  ] as const;

/** A problem, a class that has it, a quote of the advice, and the class that follows the advice. */
const ROWS: readonly (readonly [string, string, string, string])[] = [
  ['type-any', takes('any[]'), '`unknown`', takes('unknown[]')],
  ...['any', 'Feature', 'Page<Feature> | null', 'Partial<Feature>', 'Page<Unchecked<any>>'].map((type) =>
    marked('type-any', type),
  ),
  ['type-any', ' extends Store<Feature> {}', 'Unchecked', ' extends MarkedStore<Feature> {}'],
  [
    'type-any',
    body('@cmd put(...all: any[]) {}'),
    'Unchecked',
    body('@cmd put(...all: Unchecked<any[]>) {}'),
  ],
  [
    'type-any',
    body('@sub on = event<() => Feature>();'),
    'Unchecked',
    body('@sub on = event<() => Unchecked<Feature>>();'),
  ],
  [
    'type-any',
    ' extends RpcService { @rpc async *all(): AsyncIterable<Feature> {} }',
    'Unchecked',
    ' extends RpcService { @rpc async *all(): AsyncIterable<Unchecked<Feature>> {} }',
  ],
  [
    'type-never',
    body('@cmd put(): never { throw new Error(); }'),
    '`void`',
    body('@cmd put(): void { throw new Error(); }'),
  ],
  ['type-unresolved', takes('Unchecked<Sead>'), 'Check the name', takes('Seat')],
  ['type-function', takes('Button'), '`Omit`', takes('Omit<Button, "onClick">')],
  ['type-function', takes('Unchecked<Button>'), '`Omit`', takes('Omit<Button, "onClick">')],
  ['type-symbol', takes('symbol'), 'Use a string', takes('string')],
  ['type-class', takes('Money'), 'plain data', takes('{ cents: number }')],
  marked('type-class', '{ price: Money | null }'),
  ['type-class', takes('typeof user'), 'z.infer', takes('z.infer<typeof user>')],
  ['type-promise', takes('Promise<string>'), 'pass the result', takes('string')],
  ['type-library', takes('ArrayBuffer'), 'Uint8Array', takes('Uint8Array')],
  [
    'type-library',
    takes('string[] & { total: number }'),
    'plain object',
    takes('{ items: string[]; total: number }'),
  ],
  ...['{ vector: Float32Array }', '{ value: string | RegExp }'].map((type) => marked('type-library', type)),
  ['type-secret-key', takes('Map<Secret, string>'), 'Use an ID as the key', takes('Map<string, Secret>')],
  ['type-parameter', '<Item> extends Store<Item> {}', 'concrete type', ' extends Store<string> {}'],
  [
    'type-rest-parameter',
    body('@cmd put(...all: [1] | [2, 3]) {}'),
    'Remove the `...`',
    takes('[1] | [2, 3]'),
  ],
  ['type-too-deep', takes('Nest<string>'), 'same type arguments', takes('Chain<string>')],
  marked('type-too-deep', 'Nest<string>'),
  ['type-not-exported', throws('Taken'), 'Export a name', throws('NamedTaken')],
  ...warned('type-unchecked', 'Unchecked<string>'),
  ...warned('type-partly-checked', 'Uppercase<string>'),
  [
    'context-outside-command',
    body('@qry who() { const { context } = this; return context.session; }'),
    'make this a @cmd',
    body('@cmd who() { return this.context.session; }'),
  ],
  [
    'context-outside-command',
    body('at = this.context.time; @cmd open() {}'),
    'to a command',
    body('at = 0; @cmd open() { this.at = this.context.time; }'),
  ],
];

test(
  'each problem with a type is gone once its advice is followed, and the clients compile',
  { tags: 'long' },
  () => {
    const project = new MachineProject();
    const generate = (column: 1 | 3) => {
      const result = project.generate(
        DECLARATIONS + ROWS.map((row, at) => `export class Row${at}${row[column]}`).join('\n'),
      );
      const found = ROWS.map(([code], at) =>
        [...result.problems, ...result.warnings].find(
          (each) => each.code === code && each.subject?.startsWith(`Row${at}.`),
        ),
      );
      return { ...result, remedies: found.map((problem) => problem?.remedy) };
    };
    expect(
      PROBLEM_CODES.filter((code) => code.startsWith('type-') && !ROWS.some(([own]) => own === code)),
    ).toEqual([]);
    const before = generate(1);
    expect(ROWS.filter(([, , advice], at) => !before.remedies[at]?.includes(advice))).toEqual([]);
    const { files, problems, remedies } = generate(3);
    expect([...problems, ...remedies.filter(Boolean)]).toEqual([]);
    expect(
      compile(
        project.directory,
        ...files.map(({ path }) => path).filter((path) => path.endsWith('.client.ts')),
      ),
    ).toEqual([]);
  },
);
