/** The limits of a real process, without a cluster. Each story is a program of its own: see `sandbox-stories.mjs`. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, expect, it } from 'vitest';

const STORIES = fileURLToPath(new URL('sandbox-stories.mjs', import.meta.url));
const POSITION = { index: 7, step: 1 };

let directory: string;

beforeEach(() => void (directory = mkdtempSync(join(tmpdir(), 'decoraft-sandbox-'))));
afterEach(() => rmSync(directory, { recursive: true }));

it('a call that runs out of time without using the CPU gets another try', async () => {
  expect((await tell('paused')).result).toEqual({ kind: 'returned', value: 'finished' });
});

it('an endless call on a busy computer is not started again and again', async () => {
  // The watchdog may miss the whole first try if this computer is busy too.
  expect((await tell('starved')).result).toMatchObject({ kind: 'fault', tries: expect.toBeOneOf([2, 3]) });
});

it('slow timeouts have one budget for all methods, and a repeated call needs none', async () => {
  expect((await tell('costlyTimeouts')).result).toEqual({
    costMs: expect.toSatisfy((costMs: number) => costMs > 0 && costMs < 1_000),
    ofRepeatMs: 0,
  });
});

it('a long garbage collection does not fail a call', async () => {
  expect((await tell('collected', '--expose-gc', '--single-threaded-gc')).result).toMatchObject({
    kind: 'returned',
  });
});

it('a process that exits after a slow call does not mention a debugger', () => {
  // The watchdog may disconnect in time by chance.
  for (let round = 0; round < 4; round++) {
    const exit = spawnSync(process.execPath, [STORIES, 'exiting', directory], { encoding: 'utf8' });
    expect(exit).toMatchObject({ status: 3, stderr: '' });
  }
});

it('the time for loading a release does not count', async () => {
  expect((await tell('loading')).result).toEqual({ kind: 'returned', value: 'loaded' });
});

it('a call at a breakpoint is neither failed nor started again', async () => {
  expect((await tell('debugged', '--inspect=127.0.0.1:0')).result).toEqual({ kind: 'returned', value: 1 });
});

it('a slow call that finishes leaves no promise', async () => {
  expect((await tell('recorded')).result).toMatchObject({ kind: 'returned' });
  expect(readdirSync(directory)).toEqual([]);
});

it.runIf(process.platform === 'linux')(
  'a crash between calls leaves a promise for all later processes',
  async () => {
    expect((await tell('killed')).signal).toBe('SIGKILL');
    for (let start = 0; start < 2; start++)
      expect((await tell('records')).result).toMatchObject([
        { terms: [2, 5], unreached: { first: 7, last: 9 } },
      ]);
  },
);

it('a call of a busy method that ignores the signal ends the process, and the next one has its promise', async () => {
  const { errors, signal } = await tell('unstoppable');
  expect(signal).toBe('SIGKILL');
  expect(errors).toContain('cart.add in entry 7 of group main exceeded its time limit and cannot be stopped');
  expect((await tell('records')).result).toMatchObject([
    { position: POSITION, terms: [2, 5], fault: { cause: 'time', hasEndedProcess: true } },
  ]);
});

it('a timeout that is about to pass is not lost on the reading of a stack', async () => {
  expect((await tell('slowStack')).result).toMatchObject({ kind: 'fault', fault: { cause: 'time' } });
});

it('an allocation that ends the process leaves a promise', async () => {
  expect((await tell('allocating', '--max-old-space-size=64')).errors).toContain('out of memory');
  expect((await tell('records')).result).toMatchObject([{ position: POSITION, terms: [2, 5] }]);
});

it('a call that keeps growing is stopped before the heap is full', async () => {
  const { result } = await tell('growing', '--max-old-space-size=256');
  expect(result).toMatchObject({ kind: 'fault', fault: { cause: 'memory' } });
});

it('a call that keeps growing is also stopped with the young generation of the images', async () => {
  const { result } = await tell('growing', '--max-old-space-size=256', '--min-semi-space-size=32');
  expect(result).toMatchObject({ kind: 'fault', fault: { cause: 'memory' } });
});

it('a call that keeps creating typed arrays is stopped too', async () => {
  const { result } = await tell('growingOutsideOfHeap', '--max-old-space-size=256');
  expect(result).toMatchObject({ kind: 'fault', fault: { cause: 'memory' } });
});

it('a long native function does not pass for a garbage collection', async () => {
  expect((await tell('native')).errors).toContain('exceeded its time limit and cannot be stopped');
});

it('a long native function also ends the first process of a container', async ({ skip }) => {
  const isolate = ['--map-root-user', '--pid', '--kill-child', '--mount-proc'];
  skip(spawnSync('unshare', [...isolate, 'true']).status !== 0, 'process 1 needs the namespaces of Linux');
  const { errors, signal } = await run('unshare', [...isolate, process.execPath, STORIES, 'native']);
  expect(errors).toContain('exceeded its time limit and cannot be stopped');
  expect(signal).toBe('SIGTRAP');
  expect((await tell('records')).result).toMatchObject([{ position: POSITION, fault: { cause: 'time' } }]);
});

it('a suspect call that ends the process at once is recorded too', async () => {
  await tell('crashing');
  expect((await tell('records')).result).toMatchObject([{ position: POSITION, fault: { cause: 'crash' } }]);
});

function tell(story: string, ...flags: readonly string[]) {
  return run(process.execPath, [...flags, STORIES, story]);
}

async function run(program: string, words: readonly string[]) {
  // A core dump goes to the working directory.
  const child = spawn(program, [...words, directory], {
    cwd: directory,
    timeout: 170_000,
    killSignal: 'SIGKILL',
  });
  let output = '';
  let errors = '';
  child.stdout.on('data', (text) => (output += text));
  child.stderr.on('data', (text) => (errors += text));
  await once(child, 'close');
  const result: unknown = output === '' ? errors : JSON.parse(output);
  return { result, errors, signal: child.signalCode };
}
