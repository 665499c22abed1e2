import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { type Change, compareWith, generate, readLock, RULES, VERDICTS, writeFiles } from '../src/index.js';
import { lockText } from '../src/lock/lock-text.js';
import { type Row, ROWS } from './lock-rows.js';
import { release, Workspace } from './workspace.js';

const IMPORTS = `import { cmd, event, field, qry, rpc, RpcService, StateMachine, sub, type Unchecked } from 'decoraft'; import { signal, Workflow, workflow } from 'decoraft/workflows';\n`;

const DECORAFT = readFileSync(new URL('fixtures/modules/decoraft.d.ts', import.meta.url), 'utf8');

/** Returns the file for a row. Class names contain the row number, so that one run can read all rows. */
function getSource(text: string, at: number): string {
  if (text === '') return IMPORTS;
  const whole = text.startsWith('class') ? text : `class Store extends StateMachine { ${text} }`;
  return `${IMPORTS}export ${whole.replaceAll(/\b(Store|Storage)(\d?)\b/g, `$1$2_${at}_`)}\n`;
}

function getChanges(rows: readonly Row[]): readonly (readonly Change[])[] {
  const workspace = new Workspace({
    'package.json': '{}',
    'node_modules/decoraft/index.d.ts': DECORAFT,
    'node_modules/decoraft/workflows.d.ts': "export * from './index.js';",
  });
  const options = { cwd: workspace.root, lockPath: workspace.path('decoraft.lock.json') };
  const write = (side: 'before' | 'after'): void => {
    for (const [at, row] of rows.entries()) workspace.write(`r${at}.machine.ts`, getSource(row[side], at));
  };
  write('before');
  const result = generate(options);
  expect(result.problems).toEqual([]);
  writeFiles(result);
  const getRow = ({ name }: { name: string }): Row => rows.at(Number(name.split('_')[1]))!;
  if (rows.every(({ isReleased }) => isReleased)) release(result);
  const { classes, rules } = readLock(workspace.read('decoraft.lock.json'));
  const lock = lockText({
    rules,
    classes: classes.map((each) => ({ ...each, version: getRow(each).version ?? 1 })),
  });
  write('after');
  const { changes, problems } = compareWith(lock, options);
  expect(problems).toEqual([]);
  return rows.map((_row, at) => {
    const own = changes.filter(({ subject }) => subject.includes(`_${at}_`));
    return own.map((change) => ({ ...change, subject: change.subject.replaceAll(`_${at}_`, '') }));
  });
}

/** Compares many rows in one run, because creating a compiler takes half a second. A release covers a whole run. */
function getAllChanges(): readonly (readonly Change[])[] {
  const runs = [ROWS.filter(({ isReleased }) => isReleased), ROWS.filter(({ isReleased }) => !isReleased)];
  const changes = runs.flatMap(getChanges);
  return ROWS.map((row) => changes.at(runs.flat().indexOf(row))!);
}

let cachedChanges: readonly (readonly Change[])[] | undefined;
const found = (): readonly (readonly Change[])[] => (cachedChanges ??= getAllChanges());

describe('a change of a class', () => {
  test.each(ROWS.map((row, at) => [row.claim, row, at] as const))('%s', (_claim, row, at) => {
    const own = found()[at] ?? [];
    expect(own.map(({ rule, subject }) => `${rule} ${subject}`).toSorted()).toEqual(row.changes.toSorted());
  });

  test('every rule has a row', () => {
    const shown = new Set(ROWS.flatMap(({ changes }) => changes.map((change) => change.split(' ')[0])));
    expect(Object.keys(RULES).filter((rule) => !shown.has(rule))).toEqual([]);
  });

  test('exactly the breaking changes have a remedy', () => {
    for (const change of found().flat()) {
      expect([change.rule, change.remedy === undefined]).toEqual([change.rule, change.verdict === 'safe']);
    }
  });
});

const PAGE_START = `# Changes

The rules of \`decoraft check\`, which compares your classes with their last [release](../changes/releases.md). \`decoraft explain CODE\` prints one rule.

This page is generated from \`codegen/src/lock/rules.ts\` by \`npx vitest run lock-rules --update\`.
`;

// `decoraft explain` parses the headings and the list items.
test('docs/reference/changes.md lists each rule with its verdict, reason and remedy', async () => {
  const sections = VERDICTS.toReversed().map((verdict) => {
    const rules = Object.entries(RULES).filter(([, entry]) => entry.verdict === verdict);
    const items = rules.map(([rule, entry]) => {
      const remedy = 'remedy' in entry ? ` ${entry.remedy}` : '';
      return `- \`${rule}\`: ${entry.why}.${remedy}\n`;
    });
    return `## ${verdict}\n\n${items.join('')}`;
  });
  await expect([PAGE_START, ...sections].join('\n')).toMatchFileSnapshot('../../docs/reference/changes.md');
});
