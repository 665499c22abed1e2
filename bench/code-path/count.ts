import { type ChildProcess, fork, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePeers } from '../../test/support/node-process.js';
import { getProgramPath, TYPESCRIPT_FLAGS } from '../support/processes.js';

const COMMANDS = 200;
const WARM_UP_COMMANDS = 50;

type Calls = readonly [file: string, name: string, count: number];

/** The work of one process for one command. */
export interface Work {
  /** Calls of functions in our packages. */
  readonly calls: number;
  readonly promises: number;
  /** Includes `setImmediate`. */
  readonly timers: number;
  /** Turns of the event loop. */
  readonly turns: number;
  /** The functions that run for most commands. */
  readonly functions: readonly Calls[];
  /** The count of each, in all threads. */
  readonly systemCalls: ReadonlyMap<string, number> | undefined;
}

/**
 * Counts the work of a caller that awaits one command after another, in four processes with real sockets and disks.
 *
 * @param tracesSystemCalls Ignored without `strace`.
 */
export async function countWork({ tracesSystemCalls = false } = {}): Promise<
  Record<'client' | 'leader' | 'follower', Work>
> {
  const [directory, peers] = [await mkdtemp(join(tmpdir(), 'decoraft-bench-')), await freePeers()];
  const ids = Object.keys(peers);
  const client = start(peers);
  const nodes = ids.map((id) => start(peers, id, join(directory, id)));
  const all = [client, ...nodes];
  const exits = all.map((child) => once(child, 'exit'));
  const tellAll = (message: string) => Promise.all(all.map((child) => ask(child, message)));
  const measure = async (): Promise<{ leaderId: string; totals: Work[] }> => {
    await tellAll('start');
    const leaderId = String(await ask(client, COMMANDS));
    return { leaderId, totals: (await tellAll('stop')) as Work[] };
  };
  try {
    await Promise.all(all.map((child) => once(child, 'message')));
    await ask(client, WARM_UP_COMMANDS);
    const { leaderId, totals: first } = await measure();
    const { totals: second } = await measure();
    // Now and then the runtime adds hundreds of turns to one measurement. Our own work is in both.
    const totals = first.map((total, at) => (total.turns <= second[at]!.turns ? total : second[at]!));
    const leader = ids.indexOf(leaderId);
    const traces = tracesSystemCalls ? await trace(all, () => ask(client, COMMANDS)) : [];
    const [ofClient, ...ofNodes] = totals.map((total, at) => toWork(total, traces[at]));
    return { client: ofClient!, leader: ofNodes[leader]!, follower: ofNodes.at(leader - 1)! };
  } finally {
    for (const child of all) child.kill('SIGKILL');
    await Promise.all(exits);
    await rm(directory, { recursive: true });
  }
}

function start(peers: object, ...args: readonly string[]): ChildProcess {
  return fork(getProgramPath('code-path/member'), [JSON.stringify(peers), ...args], {
    execArgv: [
      // V8 collects garbage some seconds after the start. In steps, that takes hundreds of turns of the event loop.
      '--no-incremental-marking',
      `--import=${new URL('counters.mjs', import.meta.url).href}`,
      ...TYPESCRIPT_FLAGS,
    ],
    env: { ...process.env, NODE_ENV: 'production' },
  });
}

async function ask(child: ChildProcess, message: string | number): Promise<unknown> {
  child.send(message);
  return (await once(child, 'message'))[0];
}

/** Returns the summary of `strace` for each process. */
async function trace(
  children: readonly ChildProcess[],
  run: () => Promise<unknown>,
): Promise<readonly string[]> {
  if (spawnSync('strace', ['-V']).error) return [];
  const tracers = children.map(({ pid }) =>
    spawn('strace', ['-f', '-c', '-U', 'name,calls', '-p', String(pid)]),
  );
  await Promise.all(tracers.map(({ stderr }) => once(stderr, 'readable')));
  await run();
  for (const tracer of tracers) tracer.kill('SIGINT');
  return Promise.all(tracers.map(async ({ stderr }) => (await stderr.toArray()).join('')));
}

const perCommand = (count: number): number => Math.round((10 * count) / COMMANDS) / 10;

function toWork({ functions, promises, timers, turns }: Work, summary: string | undefined): Work {
  const lines = summary === undefined ? undefined : [...summary.matchAll(/^(\w+) +(\d+)$/gm)];
  return {
    calls: Math.round(perCommand(functions.reduce((sum, [, , count]) => sum + count, 0))),
    promises: perCommand(promises),
    timers: perCommand(timers),
    turns: perCommand(turns),
    functions: functions.flatMap(([file, name, count]) =>
      count > COMMANDS / 2 ? [[file, name, perCommand(count)] as const] : [],
    ),
    systemCalls: lines && new Map(lines.map(([, name, count]) => [name!, perCommand(Number(count))])),
  };
}
