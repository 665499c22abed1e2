import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { NODE_FLAGS } from '../swarm/node-flags.js';
import { FOCUS, type Focus } from './focus.js';
import type { Mutant } from './mutant.js';

/** Result of one seed. */
export interface SeedOutcome {
  readonly seed: number;
  readonly simulatedMs: number;
  /** Failed check or error kind; `undefined` if the run passed. */
  readonly broken?: string;
  readonly message?: string;
}

/** A seed that exceeds this limit makes no progress and counts as failed. */
const HANG_MS = 120_000;

/**
 * Runs seeds of a mutant in a separate process until one fails or the time is up. Returns the result of each.
 */
export async function hunt(
  mutant: Mutant,
  {
    limitMs,
    seeds,
    focus,
  }: { readonly focus: Focus; readonly seeds: readonly number[]; readonly limitMs: number },
): Promise<readonly SeedOutcome[]> {
  const outcomes: SeedOutcome[] = [];
  const args = [
    '--import',
    'tsx',
    'test/rigs/mutations/hunter/main.ts',
    FOCUS[focus],
    seeds.join(','),
    String(limitMs),
  ];
  const child = spawn(process.execPath, [...NODE_FLAGS, ...args], {
    cwd: mutant.directory,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const kill = (): boolean => child.kill('SIGKILL');
  let stderr = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text));
  let hangTimer = setTimeout(kill, HANG_MS);
  const ended = new Promise<number | null>((resolve) => child.once('close', resolve));
  for await (const line of createInterface({ input: child.stdout })) {
    clearTimeout(hangTimer);
    hangTimer = setTimeout(kill, HANG_MS);
    outcomes.push(JSON.parse(line) as SeedOutcome);
  }
  const code = await ended;
  clearTimeout(hangTimer);
  if (code === 0) return outcomes;
  // A crash or hang counts as detected, too.
  const seed = seeds[outcomes.length] ?? 0;
  const message = code === null ? 'the run made no progress' : lastLine(stderr);
  return [...outcomes, { seed, simulatedMs: 0, broken: code === null ? 'hang' : 'crash', message }];
}

export function seedsBetween(first: number, last: number): readonly number[] {
  return Array.from({ length: last - first + 1 }, (_, at) => first + at);
}

function lastLine(text: string): string {
  const lines = text.split('\n').filter((line) => /\w/.test(line));
  return lines.find((line) => /Error/.test(line)) ?? lines.at(-1) ?? 'no output';
}
