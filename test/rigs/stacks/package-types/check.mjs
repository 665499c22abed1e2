/** Generates a command for each type of real packages, and compares the counts with the table of the page. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Project } from 'ts-morph';
import { freePeers } from '../../../support/node-process.js';
import { createReader } from '../reader.mjs';

const reader = await createReader('docs/machines/values.md');
const rows = reader.table('Types of packages');
const TSC = 'npx tsc --pretty false --noUnusedLocals false';

/** The module of each package, and its types: all that need no arguments and match, or a list. */
const TYPES = {
  '@types/geojson': ['geojson', /./],
  '@octokit/webhooks-types': [
    '@octokit/webhooks-types',
    () => listEvents().map((name) => `$.EventPayloadMap['${name}']`),
  ],
  '@slack/types': ['@slack/types', /(?:Block|Event|View)$/],
  '@types/aws-lambda': ['aws-lambda', /Event(?:V2)?$/],
  'discord-api-types': ['discord-api-types/v10', /^RESTPost.*JSONBody$/],
  stripe: [
    'stripe',
    () => ['Customer', 'Event', 'Checkout.SessionCreateParams'].map((name) => `$.Stripe.${name}`),
  ],
  'type-fest': [
    'type-fest',
    () =>
      readFileSync(join(import.meta.dirname, 'type-fest.txt'), 'utf8')
        .trim()
        .split('\n'),
  ],
};

void test('the packages install', async () => {
  await reader.createProject('../project');
  await reader.run(
    `npm install @octokit/webhooks-examples@7.6.1 ${rows.map((row) => `${row.Package}@${row.Version}`).join(' ')}`,
  );
});

for (const { Package: name, Version: _, ...cells } of rows) {
  void test(name, async () => {
    const [module, selection] = TYPES[name];
    const types = selection instanceof RegExp ? listTypes(module, selection) : selection();
    const refused = await generate(module, types);
    const marked = types.map((type, at) => (refused.has(at) ? `Unchecked<${type}>` : type));
    if (refused.size > 0) assert.deepEqual([...(await generate(module, marked)).values()], []);
    await reader.run(TSC);
    assert.deepEqual(
      [...refused.values()].filter((line) => !line.includes('type-any')),
      [],
    );
    assert.deepEqual(cells, { Types: `${types.length}`, 'Need Unchecked': `${refused.size}` });
  });
}

void test('each example of a webhook that compiles returns unchanged', async (t) => {
  const events = listEvents();
  const commands = events.map(
    (name) => `@cmd on_${name}(value: EventPayloadMap['${name}']) { return value; }`,
  );
  const imports = `import type { EventPayloadMap } from '@octokit/webhooks-types'; import { cmd, StateMachine } from 'decoraft';`;
  await reader.run('rm -rf src decoraft.lock.json');
  reader.save(
    'src/hooks.machine.ts',
    `${imports}\nexport class Hooks extends StateMachine {\n${commands.join('\n')}\n}`,
  );
  await reader.run('npx decoraft generate');
  const examples = JSON.parse(
    reader.read('node_modules/@octokit/webhooks-examples/api.github.com/index.json'),
  )
    .filter(({ name }) => events.includes(name))
    .flatMap(({ examples: values, name }) => values.map((value) => ({ method: `on_${name}`, value })));
  const calls = examples.map(({ method, value }) => `void hooks.${method}(${JSON.stringify(value)});`);
  reader.save(
    'src/calls.ts',
    `${calls.join('\n')}\ndeclare const hooks: import('./generated/hooks.client.js').HooksClient;`,
  );
  const { output } = await reader.attempt(TSC);
  const valid = examples.filter((_, at) => !output.includes(`calls.ts(${at + 1},`));
  t.diagnostic(`the compiler accepts ${valid.length} of ${examples.length} examples`);
  assert.ok(valid.length > 20);
  reader.save('valid.json', JSON.stringify(valid));
  reader.save('src/send.ts', readFileSync(join(import.meta.dirname, 'send.txt'), 'utf8'));
  assert.match(
    await reader.run(`npx tsx src/send.ts ${(await freePeers(['a'])).a}`),
    new RegExp(`^${valid.length} unchanged$`, 'm'),
  );
});

/** Returns a problem for each refused type, by its position. A class reports each cause once, so each type has its own. */
async function generate(module, types) {
  const classes = types.map(
    (type, at) =>
      `export class Echo${at} extends StateMachine { @cmd echo(value: ${type}): ${type} { return value; } }`,
  );
  const imports = `import type * as $ from '${module}'; import { cmd, StateMachine, type Unchecked } from 'decoraft';`;
  await reader.run('rm -rf src decoraft.lock.json');
  reader.save('src/echo.machine.ts', [imports, ...classes].join('\n'));
  const { code, output } = await reader.attempt('npx decoraft generate --no-lock');
  const problems = [...output.matchAll(/type-[\w-]+ +Echo(\d+).*/g)].filter(
    ([line]) => !/^type-\S*checked/.test(line),
  );
  assert.equal(code, problems.length > 0 ? 1 : 0, output);
  return new Map(problems.map(([line, at]) => [Number(at), line]));
}

function readExports(module) {
  const project = new Project({
    tsConfigFilePath: join(reader.cwd, 'tsconfig.json'),
    skipAddingFilesFromTsConfig: true,
  });
  return project
    .createSourceFile(join(reader.cwd, 'all.ts'), `export type * from '${module}';`)
    .getExportedDeclarations();
}

function listTypes(module, pattern) {
  return [...readExports(module)]
    .filter(
      ([name, [first]]) =>
        pattern.test(name) && first.getTypeParameters?.().every((each) => each.getDefault()),
    )
    .map(([name]) => `$.${name}`);
}

function listEvents() {
  const [map] = readExports('@octokit/webhooks-types').get('EventPayloadMap');
  return map.getProperties().map((property) => property.getName());
}
