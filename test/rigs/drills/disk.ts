/**
 * Kills a follower at every step of a snapshot and of a transfer, then damages its files, and compares all its
 * entities each time. A step is a system call that flushes, links, renames or deletes, also within RocksDB.
 * Needs `strace`. `npm run drill -- disk --every 8` only tries each eighth step, from a random one on.
 */
import { deepStrictEqual, ok } from 'node:assert';
import { spawn } from 'node:child_process';
import { randomBytes, randomInt } from 'node:crypto';
import { once } from 'node:events';
import { readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { RoomClient } from '../../toolkit/state-machine/entities/generated/room.client.js';
import { type NodeProcess, until } from '../../support/node-process.js';
import { ProcessCluster } from '../../support/process-cluster.js';

const STEPS = '/^(f(data)?sync|(un)?link|rename|mkdir|rmdir)';
const STORES_SNAPSHOT = /rename.*\.snapshot"/;
const MAX_ROUNDS_WITHOUT_SNAPSHOT = 10;
const KEYS = Array.from({ length: 300 }, (_, at) => `room-${at}`);

const stride = Number(parseArgs({ options: { every: { type: 'string', default: '1' } } }).values.every);

const nodes = await ProcessCluster.start({
  program: ['--import=tsx', fileURLToPath(new URL('disk-node.ts', import.meta.url))],
});
const first = await nodes.leader();
const victim = nodes.nodes.find((node) => node !== first)!;
const others = nodes.nodes.filter((node) => node !== victim);
const cluster = await nodes.connect(others.map(({ address }) => address));
const rooms = RoomClient.entities(cluster, 'rooms', { timeoutMs: 60_000 });
const expected = KEYS.map((): string[] => []);

async function write(): Promise<void> {
  const post = (key: string, at: number): Promise<unknown> => {
    expected[at]!.push(randomBytes(at >> 1).toString('base64'));
    return rooms.get(key).post(expected[at]!.at(-1)!);
  };
  await Promise.all(KEYS.flatMap((key, at) => (Math.random() < 0.3 ? post(key, at) : [])));
}

async function takeSnapshot(node: NodeProcess): Promise<void> {
  const { length } = node.output;
  node.signal('SIGUSR2');
  await until('a snapshot', () => node.output.includes('SNAPSHOT', length) || !node.isRunning);
}

/** Reads from the victim alone. Restarts it like a supervisor. */
async function verify(): Promise<void> {
  const { commitIndex } = await cluster.info();
  const read = async (): Promise<unknown> => {
    if (!victim.isRunning) victim.start();
    if ((await victim.readAppliedIndex()) < commitIndex) return undefined;
    return cluster.node(victim.address).service('drill').call('list', [KEYS]);
  };
  deepStrictEqual(await until('the victim has caught up', () => read().catch(() => undefined)), expected);
}

/** Returns the system calls that the victim has made. They are fewer than `step` if the work has ended first. */
async function killAt(step: number, work: () => Promise<unknown>): Promise<string[]> {
  const options = [
    '-f',
    '-p',
    String(victim.pid),
    '-e',
    `trace=${STEPS}`,
    '-e',
    `inject=${STEPS}:delay_exit=10000`,
  ];
  const tracer = spawn('strace', options);
  const lines = createInterface(tracer.stderr);
  await once(lines, 'line');
  const calls: string[] = [];
  lines.on('line', (line) => {
    // A failed call changes no file. RocksDB tries to delete more missing files in each round, so they would never end.
    if (line.endsWith('= 0 (DELAYED)') && calls.push(line) === step) void victim.kill();
  });
  await work();
  await victim.kill();
  await verify();
  return calls;
}

async function transfer(step: number): Promise<string[]> {
  // The leader keeps its log until a snapshot finds that the last receiver has caught up.
  for (const node of others) await takeSnapshot(node);
  await victim.kill();
  await write();
  for (const node of others) await takeSnapshot(node);
  const { commitIndex } = await cluster.info();
  for (const node of others) node.signal('SIGSTOP');
  victim.start();
  await until('the victim runs', async () => (await victim.readAppliedIndex()) > 0);
  return killAt(step, () => {
    for (const node of others) node.signal('SIGCONT');
    return until(
      'a transfer',
      async () => !victim.isRunning || (await victim.readAppliedIndex()) >= commitIndex,
    );
  });
}

/** Runs a round for each step, until the victim stores a snapshot and is done before the kill. */
async function killAtEachStep(name: string, round: (step: number) => Promise<string[]>): Promise<void> {
  let step = 1 + randomInt(stride);
  let roundsWithoutSnapshot = 0;
  for (;;) {
    const calls = await round(step);
    const fatalCall = calls[step - 1];
    if (fatalCall) {
      console.log(`${name}, step ${step}: ${fatalCall.replaceAll(victim.dataDir, '')}`);
      step += stride;
    } else if (calls.some((call) => STORES_SNAPSHOT.test(call))) break;
    // The victim may have caught up from the leader's log.
    else ok(++roundsWithoutSnapshot <= MAX_ROUNDS_WITHOUT_SNAPSHOT, 'the victim stores no snapshot');
  }
  const lastStep = step - stride;
  ok(lastStep >= 10, `strace has seen only ${lastStep} steps`);
  console.log(`killed up to step ${lastStep} of a ${name}: all entities were right`);
}

async function damage(spoil: (path: string) => Promise<void>): Promise<void> {
  await write();
  await takeSnapshot(victim);
  await victim.kill();
  const rows = join(victim.dataDir, 'rows');
  for (const name of await readdir(rows, { recursive: true }))
    if (/\.(sst|blob)$/.test(name)) await spoil(join(rows, name));
  const { length } = victim.output;
  await verify();
  ok(/\d+\.(sst|blob)/.test(victim.output.slice(length)), 'the node names the file');
}

try {
  await killAtEachStep('snapshot', (step) => write().then(() => killAt(step, () => takeSnapshot(victim))));
  await killAtEachStep('transfer', transfer);
  await damage((path) => rm(path));
  await damage((path) => writeFile(path, randomBytes(200), { flag: 'r+' }));
  console.log('missing and damaged files: the node was filled from a peer');
} catch (thrown) {
  console.error(victim.output.slice(-5_000));
  throw thrown;
} finally {
  await nodes.close();
}
