/** The process of `count.ts`: `measure.ts DIRECTORY SAMPLES_BYTES`. Prints the work of each path as JSON. */
import { GCProfiler, getHeapSpaceStatistics } from 'node:v8';
import type { Work } from './count.js';
import { EventLoop } from './event-loop.js';
import type { Path } from './paths.js';
import { type Allocations, type Calls, Profiler } from './profiler.js';

/** The sums of all calls of one measurement. */
interface Totals {
  readonly calls: Calls;
  readonly bytes: number;
  readonly turns: number;
}

const [directory = '', samplesBytes] = process.argv.slice(2);
const loop = new EventLoop();
loop.install();
const profiler = new Profiler();
await profiler.start();
// Decoraft loads only now, so that it finds the replaced globals, and all its functions are counted.
const { startCluster } = await import('./cluster.js');
const { createPaths } = await import('./paths.js');
const paths = Object.entries(createPaths(await loop.run(startCluster(loop, directory))));

// V8 allocates when it compiles a function, and whenever a function meets a new kind of object.
for (const [, path] of paths) await repeat(path);
const totals = new Map<string, Totals>();
for (const [name, path] of paths) totals.set(name, await measure(name, path));
// Sampling allocates too, so it has its own rounds.
const allocations = new Map<string, Allocations>();
if (samplesBytes === 'true')
  for (const [name, path] of paths)
    allocations.set(name, await profiler.sampleAllocations(() => repeat(path)));

const work: Record<string, Work> = {};
for (const [name, path] of paths) work[name] = await toWork(path, totals.get(name)!, allocations.get(name));
process.stdout.write(JSON.stringify(work), () => process.exit());

function repeat({ rounds, run }: Path): Promise<void> {
  const runAll = async (): Promise<void> => {
    for (let round = 0; round < rounds; round++) await run();
  };
  return loop.run(runAll());
}

async function measure(name: string, path: Path): Promise<Totals> {
  await repeat(path);
  await profiler.takeCalls();
  gc!();
  const collections = new GCProfiler();
  collections.start();
  const startTurns = loop.turns;
  const startBytes = readUsedBytes();
  await repeat(path);
  const bytes = readUsedBytes() - startBytes;
  if (collections.stop().statistics.length > 0)
    throw new Error(
      `${name} has filled the young generation; allocate less, or lower its rounds in paths.ts`,
    );
  return { bytes, turns: loop.turns - startTurns, calls: await profiler.takeCalls() };
}

/** Exact, unlike `total_allocated_bytes`, which grows by whole pages of 256 KiB. */
function readUsedBytes(): number {
  return getHeapSpaceStatistics().reduce((sum, space) => sum + space.space_used_size, 0);
}

async function toWork(path: Path, { bytes, calls, turns }: Totals, sampled?: Allocations): Promise<Work> {
  const count = path.rounds * path.size;
  const functions = await profiler.listFunctions(calls, sampled);
  return {
    calls: functions.reduce((sum, each) => sum + each.calls, 0) / count,
    bytes: bytes / count,
    turns: turns / count,
    functions: functions.map((each) => ({ ...each, calls: each.calls / count, bytes: each.bytes / count })),
  };
}
