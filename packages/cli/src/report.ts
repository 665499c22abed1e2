// A named import would fail on an older Node.js, before Decoraft has refused that version.
import * as util from 'node:util';
import { unreachable } from 'decoraft/internal/base';
import {
  type GenerateResult,
  parseReleasePath,
  type Problem,
  type StaleFile,
  type Written,
} from '@decoraft/codegen';
import { relative } from 'pathe';
import type { Terminal } from './command.js';

/** Lines shown of each side of a hunk. */
const MAX_SHOWN_LINES = 5;
const MAX_SHOWN_HUNKS = 5;
/** Above this sum of line counts, the whole difference is one hunk: the memory of `diff` grows with its square. */
const MAX_COMPARED_LINES = 4_000;

/** Consecutive lines in which two texts differ. */
interface Hunk {
  /** First line in the text on disk, from 0. */
  readonly line: number;
  readonly removed: string[];
  readonly added: string[];
}

/** Describes how two texts differ, abbreviated. `-` marks lines of `actual`, the text on disk. */
export function describeDifference({
  actual,
  expected,
}: {
  readonly actual: string;
  readonly expected: string;
}): readonly string[] {
  const hunks = diffLines(actual.split('\n'), expected.split('\n'));
  const hidden = hunks.length - MAX_SHOWN_HUNKS;
  return [
    ...hunks
      .slice(0, MAX_SHOWN_HUNKS)
      .flatMap(({ line, removed, added }) => [
        `line ${line + 1}:`,
        ...shorten(removed, '-'),
        ...shorten(added, '+'),
      ]),
    ...(hidden > 0 ? [`… ${hidden} more differences`] : []),
  ];
}

function diffLines(before: readonly string[], after: readonly string[]): readonly Hunk[] {
  const start = countCommonPrefix(before, after);
  const end = countCommonPrefix(before.slice(start).toReversed(), after.slice(start).toReversed());
  const removed = before.slice(start, before.length - end);
  const added = after.slice(start, after.length - end);
  if (removed.length + added.length > MAX_COMPARED_LINES) return [{ line: start, removed, added }];
  const hunks: Hunk[] = [];
  let line = start;
  for (const [operation, text] of util.diff(removed, added)) {
    if (operation !== 0) {
      const last = hunks.at(-1);
      if (!last || last.line + last.removed.length < line) hunks.push({ line, removed: [], added: [] });
      // 1 marks a line that only the first list has, and -1 one that only the second has.
      hunks.at(-1)![operation === 1 ? 'removed' : 'added'].push(text);
    }
    if (operation !== -1) line += 1;
  }
  return hunks;
}

function countCommonPrefix(left: readonly string[], right: readonly string[]): number {
  const at = left.findIndex((line, position) => line !== right[position]);
  return at === -1 ? left.length : at;
}

function shorten(lines: readonly string[], sign: string): readonly string[] {
  const shown = lines.slice(0, MAX_SHOWN_LINES).map((line) => `${sign} ${line}`);
  const hidden = lines.length - shown.length;
  return hidden > 0 ? [...shown, `${sign} … ${hidden} more`] : shown;
}

/** Prints all warnings and problems. Returns whether there are problems. */
export function reportProblems(
  { problems, warnings }: Pick<GenerateResult, 'problems' | 'warnings'>,
  terminal: Terminal,
): boolean {
  for (const problem of [...warnings, ...problems]) {
    terminal.printError(describeProblem(problem));
    terminal.printError(`    ${problem.remedy}`);
  }
  const first = problems[0] ?? warnings[0];
  if (first) terminal.printError(`Run \`npx decoraft explain ${first.code}\` for details.`);
  if (warnings.length > 0) terminal.printError(`${count(warnings.length, 'warning')}.`);
  if (problems.length === 0) return false;
  terminal.printError(`${count(problems.length, 'problem')}; nothing was written.`);
  return true;
}

/** Formats a problem as one line: position, code, subject and message. */
export function describeProblem({ severity, position, code, subject, message }: Problem): string {
  const location = position ? [`${position.file}:${position.line}:${position.column}`] : [];
  const label = severity === 'warning' ? `warning ${code}` : code;
  return [...location, label, subject === '' ? message : `${subject}: ${message}`].join('  ');
}

/** Prints the files written and removed. */
export function reportWritten(
  result: GenerateResult,
  { written, removed }: Written,
  terminal: Terminal,
): void {
  for (const path of written) terminal.print(`wrote ${relative(terminal.cwd, path)}`);
  for (const path of removed) terminal.print(`removed ${relative(terminal.cwd, path)}`);
  for (const line of describeNewReleases(written, terminal.cwd)) terminal.print(line);
  const upToDate = result.files.length - written.length;
  terminal.print(
    `${countClasses(result)}: ${count(written.length, 'file')} written, ${upToDate} up to date.`,
  );
}

/** Explains the releases that the generator has written by itself. */
export function describeNewReleases(written: readonly string[], cwd: string): readonly string[] {
  return written
    .filter(parseReleasePath)
    .map(
      (path) =>
        `The migration needs the previous code, which is now the release ${relative(cwd, path)}. Commit it. ` +
        'To start over instead, see "Changes to a machine that has data" in docs/machines/classes.md.',
    );
}

/** Prints stale files. Returns whether there are any. */
export function reportStale(
  result: GenerateResult,
  stale: readonly StaleFile[],
  terminal: Terminal,
): boolean {
  for (const file of stale) terminal.printError(describeStale(file, relative(terminal.cwd, file.path)));
  if (stale.length === 0) {
    terminal.print(`${count(result.files.length, 'file')} up to date.`);
    return false;
  }
  terminal.printError(`${count(stale.length, 'file')} stale: run \`decoraft generate\`.`);
  return true;
}

function describeStale(file: StaleFile, path: string): string {
  switch (file.kind) {
    case 'missing':
      return `${path}: missing`;
    case 'orphaned':
      return `${path}: its class no longer exists`;
    case 'different':
      return [`${path}: differs`, ...describeDifference(file).map((line) => `    ${line}`)].join('\n');
    default:
      return unreachable(file);
  }
}

/** `2 machines, 1 service`; omits services or machines if there are none. */
function countClasses({ classes }: GenerateResult): string {
  const machines = classes.filter(({ kind }) => kind === 'machine').length;
  const services = classes.length - machines;
  const named = [
    ...(machines > 0 || services === 0 ? [count(machines, 'machine')] : []),
    ...(services > 0 ? [count(services, 'service')] : []),
  ];
  return named.join(', ');
}

function count(number: number, noun: string): string {
  return `${number} ${noun}${number === 1 ? '' : 's'}`;
}
