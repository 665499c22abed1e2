import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { createReader } from '../reader.mjs';

const reader = await createReader('docs/machines/values.md', { ports: [2191] });
const MACHINE = 'src/users.machine.ts';
const readHere = (name) => readFileSync(join(import.meta.dirname, name), 'utf8');

void test('the page prints what its comments say', async () => {
  await reader.createProject('signup');
  const { output } = await reader.follow('Schemas');
  const lines = Array.from(reader.read('src/main.ts').matchAll(/\/\/ prints: (.*)/g), ([, line]) => line);
  assert.equal(lines.length, 2);
  for (const line of lines) assert.ok(output.includes(`${line}\n`), output);
  assert.doesNotMatch(output, /warning/);
  await reader.run('npm run check');
});

void test('generator and node refuse a new property of stored records, until both are reset', async (t) => {
  const before = reader.read(MACHINE);
  t.after(async () => {
    reader.save(MACHINE, before);
    await reader.run('npx decoraft generate --reset-lock');
  });
  // Only the field changes: the commands in the log stay valid.
  reader.save(
    MACHINE,
    before
      .replace('Map<string, User>', 'Map<string, User & { visits: number }>')
      .replace('user.email, user', 'user.email, { ...user, visits: 0 }'),
  );
  const generator = await reader.attempt('npx decoraft generate');
  assert.equal(generator.code, 1);
  assert.match(
    generator.output,
    /field-changed {2}Users\.users: .*visits: absent[^]*migrate\([^]*--reset-lock/,
  );
  await reader.run('npx decoraft generate --reset-lock');
  const node = await reader.attempt('npx tsx src/main.ts');
  assert.equal(node.code, 1);
  assert.match(node.output, /users\[value]\.visits: absent[^]*release --from[^]*delete data\/signup/);
  await reader.run('rm -r data/signup && npx tsx src/main.ts');
});

void test('types of ArkType, TypeBox, Drizzle and Prisma give clients that compile and load none of them', async () => {
  await reader.run(
    'npm install arktype@3 @sinclair/typebox@0.34 typebox@1 drizzle-orm@0.45 prisma@6 @prisma/client@6 --ignore-scripts',
  );
  reader.save('schema.prisma', readHere('schema.prisma'));
  // Types need no engine. These variables keep Prisma from downloading one, and from reporting its use.
  await reader.run('npx prisma generate', {
    PRISMA_SCHEMA_ENGINE_BINARY: process.execPath,
    PRISMA_QUERY_ENGINE_LIBRARY: process.execPath,
    CHECKPOINT_DISABLE: '1',
  });
  const names = readdirSync(import.meta.dirname).filter((name) => name.endsWith('.ts.txt'));
  for (const name of names) reader.save(`src/${name.replace('.ts.txt', '.machine.ts')}`, readHere(name));
  reader.save('src/zod.machine.ts', readHere('../../../codegen/schemas/zod.machine.ts'));
  assert.doesNotMatch(await reader.run('npx decoraft generate && npx tsc'), /warning/);
  for (const name of ['ark-type', 'type-box', 'drizzle', 'prisma']) {
    const imports = reader
      .read(`src/generated/with-${name}.client.ts`)
      .matchAll(/^import (?!type)[^']*'(.*)'/gm);
    assert.deepEqual(
      Array.from(imports, ([, specifier]) => specifier),
      ['decoraft/generated/client', `./with-${name}.table.js`],
    );
  }
  reader.save('src/ark.ts', readHere('ark.txt'));
  assert.equal(await reader.run('npx tsx src/ark.ts'), '[["added","name"]]\n');
});

void test("Prisma's Decimal is one problem, in however many methods", async () => {
  reader.save(
    'src/orders.machine.ts',
    `import type { Order, Prisma } from '@prisma/client';
import { cmd, StateMachine } from 'decoraft';
export class Orders extends StateMachine {
  @cmd add(order: Order, more: Prisma.OrderCreateManyInput[]): void {}
  @cmd update(order: Omit<Order, 'id'>): void {}
}`,
  );
  const { output } = await reader.attempt('npx decoraft generate');
  assert.match(output, /order\.total is an instance of class Decimal[^]*\n1 problem;/);
});
