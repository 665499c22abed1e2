import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { connect } from 'decoraft/client';
import { freePeers, NodeProcess, until } from '../../test/support/node-process.js';

/** Node flags that enable TypeScript. */
export const TYPESCRIPT_FLAGS = [
  '--import',
  pathToFileURL(createRequire(import.meta.url).resolve('tsx')).href,
] as const;

/** The flags with which the image and the units of `decoraft init` start a node. */
export const NODE_FLAGS = ['--min-semi-space-size=32'] as const;

/** Path of a program, such as `support/node` for `bench/support/node.ts`. */
export function getProgramPath(name: string): string {
  return fileURLToPath(new URL(`../${name}.ts`, import.meta.url));
}

/** Runs a client process and returns the JSON that it prints. */
export async function runClient(name: string, args: readonly string[]): Promise<unknown> {
  const { stdout } = await promisify(execFile)(process.execPath, [
    ...TYPESCRIPT_FLAGS,
    getProgramPath(name),
    ...args,
  ]);
  return JSON.parse(stdout);
}

export interface NodesOptions {
  /** Program that each node runs, such as `support/node`. */
  readonly node?: string;
  /** Number of nodes; 3 by default. */
  readonly count?: 1 | 3;
  /** Further start options of the nodes. */
  readonly more?: Readonly<Record<string, unknown>>;
  /** Further Node flags for each node. */
  readonly flags?: (id: string) => readonly string[];
  /** Signal that stops the nodes. */
  readonly signal?: NodeJS.Signals;
}

/** Runs `work` with node processes on empty disks. */
export async function withNodes<Result>(
  { count = 3, flags = () => [], more = {}, node = 'support/node', signal = 'SIGKILL' }: NodesOptions,
  work: (addresses: readonly string[], directory: string) => Promise<Result>,
): Promise<Result> {
  const directory = await mkdtemp(join(tmpdir(), 'decoraft-bench-'));
  const peers = Object.fromEntries(Object.entries(await freePeers()).slice(0, count));
  const processes = Object.keys(peers).map((id) => {
    const command = [...NODE_FLAGS, ...flags(id), ...TYPESCRIPT_FLAGS, getProgramPath(node)];
    return new NodeProcess(id, join(directory, id), peers, { program: command, more });
  });
  try {
    for (const started of processes) started.start();
    return await work(Object.values(peers), directory);
  } finally {
    await Promise.all(processes.map((started) => started.kill(signal)));
    await rm(directory, { recursive: true, force: true });
  }
}

/** Awaits a leader and returns its address. */
export async function findLeader(addresses: readonly string[]): Promise<string> {
  await using cluster = await connect(addresses, { connectTimeoutMs: 30_000 });
  return await until('a leader is known', async () => {
    const { leader, members } = await cluster.info();
    return members.find(({ id }) => id === leader)?.address;
  });
}
