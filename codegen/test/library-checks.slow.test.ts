import { expect, test } from 'vitest';
import { run, Workspace } from './workspace.js';

/** Takes 3 ms to load on any computer. */
const SLOW_START = `const start = process.cpuUsage();
while (process.cpuUsage(start).user + process.cpuUsage(start).system < 3_000);`;
const PACKAGES = {
  heavy: `${SLOW_START} export const parse = (text) => ({ text });`,
  ids: 'export const next = () => 1;',
  lodash: 'export const uniqueId = () => ""; export default { uniqueId };',
};
const KEEP = '// decoraft-keep-loaded: a reason\n';

/** Returns a function that generates a machine with this head and command, and lists its problems and warnings. */
function createCheck(files: Record<string, string> = {}) {
  const workspace = new Workspace(files);
  for (const [name, code] of Object.entries(PACKAGES)) {
    workspace.write(`node_modules/${name}/package.json`, '{ "version": "1.0.0", "type": "module" }');
    workspace.write(`node_modules/${name}/index.js`, code);
  }
  return (head: string, body = '', decorator = '@cmd'): string => {
    workspace.write(
      'shop.machine.ts',
      `import { cmd, StateMachine, table } from 'decoraft';\n${head}
export class Shop extends StateMachine {\n${decorator} sell(item: string): void {\n${body}\n}\n}`,
    );
    const { problems, warnings } = run(workspace);
    return [...problems, ...warnings]
      .map(
        ({ code, message, remedy, severity, subject }) =>
          `${severity} ${code} ${subject}: ${message}. ${remedy}`,
      )
      .join('\n');
  };
}

test('a slow package is named once, with the method that reaches it and the ways out', () => {
  const check = createCheck({ 'tools.ts': "export { parse as read } from 'heavy';" });
  expect(check("import { parse } from 'heavy';", 'parse(item); parse(item);')).toMatch(
    /^warning library-slow Shop.sell: loads heavy in each call, .* \d+ ms: `parse`.*input.*decoraft-keep-loaded.*$/,
  );
  expect(check("import { read } from './tools.js'; const Item = read('a');", 'Item.text;')).toMatch(
    /library-slow .* heavy .* reached by Shop.sell → Item/,
  );
});

test('a slow package is named in the index of a table, and in the migration of rows', () => {
  const members = `private rows = table<string, string, 'text'>({ indexes: { text: (row) => parse(row).text } });
static migrateRows = { rows: (row: string) => parse(row).text };
@cmd`;
  expect(createCheck()("import { parse } from 'heavy';", '', members)).toMatch(
    /library-slow Shop.rows: .* also in Shop.migrateRows/,
  );
});

test('a slow package is not named if no call loads it, or if a comment allows it', () => {
  const check = createCheck();
  const head = "import { parse } from 'heavy';\n";
  expect(check(head, '', "@cmd({ input: [parse('a')] })")).not.toContain('library-slow');
  expect(check(`${head}const NAME: string = parse('a').text;`, 'NAME;')).toBe('');
  expect(check(KEEP + head, 'parse(item);')).toBe('');
  expect(check(`${head}${KEEP}const Item = parse('a');`, 'Item.text;')).toBe('');
  expect(check(head, 'parse(item);\nparse(item); // decoraft-allow library-slow: rare')).toBe('');
});

test("lodash's uniqueId is refused under any name", () => {
  const check = createCheck();
  const refusal = /^error impure-counter Shop.sell: .*crypto.randomUUID/;
  expect(check("import _ from 'lodash';", '_.uniqueId();')).toMatch(refusal);
  expect(check("import { uniqueId as id } from 'lodash';", '[item].map(id);')).toMatch(refusal);
});

test('decoraft-keep-loaded needs a reason, and a package or a constant', () => {
  const check = createCheck({ 'rates.ts': 'export const RATES = new Map();' });
  expect(check("// decoraft-keep-loaded\nimport 'heavy';")).toMatch(/^error keep-loaded-form .* no reason/);
  const misplaced = [
    check(`import 'heavy'; ${KEEP}import 'ids';`),
    check(`${KEEP}import { RATES } from './rates.js';`),
    check(`${KEEP}import type { Item } from 'heavy';`),
    check(`${KEEP}let count = 0;`),
    check(KEEP),
    check('', `${KEEP}const names = new Set();`),
  ];
  for (const report of misplaced) expect(report).toMatch(/^error keep-loaded-form .* does not precede/);
});
