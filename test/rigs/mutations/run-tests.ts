import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join, relative } from 'node:path';
import type { Mutant } from './mutant.js';

export interface TestSelection {
  /** Paths of test files, or parts of them. */
  readonly files: readonly string[];
  /** Part of the titles. */
  readonly title: string | undefined;
  /** Whether to run only the tests that `npm test` runs, or else all that CI runs. */
  readonly isFirstTier: boolean;
  readonly limitMs: number;
}

/** Only `failed` detects a mutation. In a `broken` run, a file did not load, or vitest crashed or hung. */
export type TestOutcome =
  | { readonly kind: 'passed' }
  | { readonly kind: 'no tests' }
  | { readonly kind: 'failed'; readonly file: string; readonly title: string; readonly message: string }
  | { readonly kind: 'broken'; readonly message: string };

/** One file in the output of vitest's JSON reporter. */
export interface FileReport {
  readonly name: string;
  readonly message: string;
  readonly assertionResults: readonly {
    readonly status: string;
    readonly fullName: string;
    readonly failureMessages?: readonly string[];
  }[];
}

/** Runs vitest in the copy, until the first test fails. */
export async function runTests(
  { directory }: Mutant,
  { files, isFirstTier, limitMs, title }: TestSelection,
): Promise<TestOutcome> {
  const output = join(directory, 'report.json');
  rmSync(output, { force: true });
  const args = [
    'node_modules/vitest/vitest.mjs',
    'run',
    ...files,
    '--bail=1',
    '--passWithNoTests',
    '--reporter=json',
    `--outputFile=${output}`,
    isFirstTier ? '--project=fast' : '--project=!long',
    ...(title === undefined ? [] : [`--testNamePattern=${RegExp.escape(title)}`]),
  ];
  // The mutation is only in the built files, so vitest must not build them again.
  const env = { ...process.env, DECORAFT_TEST_KEEP_BUILD: '1' };
  // A process group, so that a worker in an endless loop ends with its parent.
  const child = spawn(process.execPath, args, { cwd: directory, env, detached: true, stdio: 'ignore' });
  const kill = (): void => void process.kill(-child.pid!, 'SIGKILL');
  const timer = setTimeout(kill, limitMs);
  process.prependListener('exit', kill);
  const [code] = (await once(child, 'exit')) as [number | null];
  process.off('exit', kill);
  clearTimeout(timer);
  if (!existsSync(output)) {
    const message =
      code === null ? `no result within ${limitMs} ms` : `vitest exited with ${code}, without a report`;
    return { kind: 'broken', message };
  }
  const { testResults } = JSON.parse(readFileSync(output, 'utf8')) as { testResults: readonly FileReport[] };
  const outcome = toOutcome(code, testResults);
  return outcome.kind === 'failed' ? { ...outcome, file: relative(directory, outcome.file) } : outcome;
}

export function toOutcome(exitCode: number | null, files: readonly FileReport[]): TestOutcome {
  for (const { assertionResults, name } of files) {
    const failed = assertionResults.find(({ status }) => status === 'failed');
    if (!failed) continue;
    const [message = ''] = failed.failureMessages?.[0]?.split('\n') ?? [];
    return { kind: 'failed', file: name, title: failed.fullName, message };
  }
  if (exitCode !== 0) {
    const message = files.find((file) => file.message !== '')?.message.split('\n')[0];
    return { kind: 'broken', message: message ?? `vitest exited with ${exitCode}, but no test failed` };
  }
  const hasRun = files.some((file) => file.assertionResults.some(({ status }) => status === 'passed'));
  return { kind: hasRun ? 'passed' : 'no tests' };
}
