/** `npm test` also checks that the generated files of this folder are current, and that they compile. */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { generate } from '@decoraft/codegen';
import { testMachine } from 'decoraft/testing';
import { expect, it } from 'vitest';
import { WithValibot, WithZod } from './generated/operations.js';
import { type Path, User } from './zod.machine.js';

const cwd = fileURLToPath(new URL('.', import.meta.url));

it('nodes check the types that Zod infers', () => {
  const machine = testMachine(new WithZod());
  const user = User.parse({
    id: crypto.randomUUID(),
    name: 'Ada',
    manager: null,
    level: 2,
    born: new Date(0),
    tags: ['a'],
    scores: { chess: 1 },
    limits: { day: 1n },
    place: [1, 2],
    seen: new Map([['a', new Set([1])]]),
    contact: { phone: '1' },
    extra: { list: [1, null] },
    none: {},
  });
  expect(machine.add(user)).toBe(user.id);
  const route = [{ x: 1 }] as Path;
  machine.file({ name: 'a', children: [{ name: 'b', children: [] }] }, route);
  const wrong = { name: 'a', children: [{ name: 'b', children: [1 as never] }] };
  expect(() => machine.file(wrong, route)).toThrow('root.children[0].children[0]');
  expect(() => testMachine(new WithValibot()).add({} as never, { children: [] })).toThrow('added.id');
});

it.each(['with-zod', 'with-valibot'])(
  'the client imports its class and the library only as types: %s',
  (name) => {
    const values = readFileSync(`${cwd}generated/${name}.client.ts`, 'utf8').matchAll(
      /^import (?!type)[^']*'(.*)'/gm,
    );
    expect(Array.from(values, ([, specifier]) => specifier)).toEqual([
      'decoraft/generated/client',
      `./${name}.table.js`,
    ]);
  },
);

it('the generator reports each cause once', () => {
  const { problems, warnings } = generate({ cwd, patterns: ['mistakes.ts'] });
  expect([...problems, ...warnings].map(({ code, message }) => `${code}: ${message}`)).toEqual([
    'type-library: parameter _one.url is of type URL, which cannot be sent',
    expect.stringMatching(/^type-class: parameter _name is an instance of class ObjectSchema/),
    expect.stringMatching(/^input-mismatch: .*_day: a Date in the parameter, a string in its input$/),
    expect.stringMatching(/^input-mismatch: .*_count: a number in its output, a string in the parameter$/),
  ]);
});
