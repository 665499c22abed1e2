/**
 * Prints the work for one call on each path: `npm run bench -- code-path [--list] [--by-bytes] [--budgets]`.
 *
 * `--list` names the files and the functions of each path, sorted by their calls, or with `--by-bytes` by their
 * allocations. `--budgets` prints the rows for `budgets.ts`.
 */
import { parseArgs } from 'node:util';
import { BUDGETS, type PathName } from './budgets.js';
import { countWork, type FunctionWork, type Work } from './count.js';

const { values: flags } = parseArgs({
  options: { list: { type: 'boolean' }, 'by-bytes': { type: 'boolean' }, budgets: { type: 'boolean' } },
});
const paths = Object.entries(await countWork({ samplesBytes: flags.list })) as [PathName, Work][];

if (flags.list) {
  for (const [name, { functions }] of paths) {
    printList(`${name}: files`, sumByFile(functions));
    printList(`${name}: functions`, functions);
  }
}
console.table(Object.fromEntries(paths.map(([name, work]) => [name, summarize(name, work)])));
if (flags.budgets) for (const [name, work] of paths) console.log(formatBudget(name, work));

function round(count: number): number {
  return count >= 100 ? Math.round(count) : Number(count.toPrecision(3));
}

function summarize(name: PathName, work: Work): object {
  const columns = (['calls', 'bytes', 'turns'] as const).flatMap((kind) => [
    [kind, round(work[kind])],
    [`${kind}, % of budget`, Math.round((1_000 * work[kind]) / BUDGETS[name][kind]) / 10],
  ]);
  return Object.fromEntries(columns) as object;
}

function format(count: number): string {
  return round(count).toLocaleString('en-US').replaceAll(',', '_');
}

function formatBudget(name: string, { bytes, calls, turns }: Work): string {
  const key = name.includes(' ') ? `'${name}'` : name;
  return `  ${key}: { calls: ${format(calls)}, bytes: ${format(bytes)}, turns: ${format(turns)} },`;
}

function sumByFile(functions: readonly FunctionWork[]): readonly FunctionWork[] {
  return [...Map.groupBy(functions, ({ file }) => file)].map(([file, members]) => ({
    file,
    name: '',
    calls: members.reduce((sum, { calls }) => sum + calls, 0),
    bytes: members.reduce((sum, { bytes }) => sum + bytes, 0),
  }));
}

function printList(title: string, rows: readonly FunctionWork[]): void {
  const key = flags['by-bytes'] ? 'bytes' : 'calls';
  console.log(`\n# ${title}\n    calls   bytes`);
  for (const { bytes, calls, file, name } of rows.toSorted((left, right) => right[key] - left[key]))
    console.log(`${calls.toFixed(2).padStart(9)}${bytes.toFixed(0).padStart(8)}  ${file}  ${name}`.trimEnd());
}
