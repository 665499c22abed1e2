import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, type TestContext } from 'vitest';

/** Expects `promtool` to succeed. Skips the test with a message if it is not installed. */
export function runPromtool(context: TestContext, args: readonly string[], input = ''): void {
  const { error, status, stderr, stdout } = spawnSync('promtool', args, { input, encoding: 'utf8' });
  if (error && 'code' in error && error.code === 'ENOENT') {
    const reason = 'there is no promtool on this computer (apt-get install prometheus)';
    console.warn(`NOT RUN, because ${reason}: ${context.task.name}`);
    context.skip(reason);
  }
  expect(status === 0 ? '' : `exit code ${status}: ${stdout}${stderr}`).toBe('');
}

/** Parses Prometheus' text format into values by series. */
export function parseMetrics(text: string): ReadonlyMap<string, number> {
  const samples = [...text.matchAll(/^([^#\n].*) (\S+)$/gm)];
  return new Map(samples.map(([, series = '', value]) => [series, Number(value)]));
}

/** Creates a directory that is removed after the test. */
export function createDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'decoraft-monitoring-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}
