/**
 * The cost of one caller's bug for the others, on three supervised processes:
 *
 *     npm run bench -- containment pauses        # the longest pause, and the restarts, for each bug
 *     npm run bench -- containment repeats       # one user sends a loop 100 times a second for a minute
 *     npm run bench -- containment busy 60       # minutes of honest calls on saturated cores, with SIGSTOP
 */
import { spawn } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import type { AppClient, Bug } from '../../test/toolkit/host/containment/buggy-app.js';
import { BuggyApp, SupervisedCluster } from '../../test/toolkit/host/containment/supervised-cluster.js';

const FULL_LOAD = { lanes: 256, intervalMs: 0 };
const LIGHT_LOAD = { lanes: 1, intervalMs: 10 };

/** Honest callers. */
class Load {
  count = 0;
  longestMs = 0;
  readonly errors: string[] = [];
  readonly #lanes: readonly Promise<void>[];
  #isStopped = false;

  constructor(call: () => Promise<unknown>, { intervalMs, lanes }: typeof FULL_LOAD) {
    this.#lanes = Array.from({ length: lanes }, () => this.#run(call, intervalMs));
  }

  async measureRate(durationMs: number): Promise<number> {
    const before = this.count;
    await sleep(durationMs);
    return Math.round(((this.count - before) * 1_000) / durationMs);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#lanes);
  }

  async #run(call: () => Promise<unknown>, intervalMs: number): Promise<void> {
    while (!this.#isStopped) {
      const startMs = performance.now();
      await call().then(
        () => this.count++,
        (error: unknown) => this.errors.push(String(error)),
      );
      const tookMs = performance.now() - startMs;
      this.longestMs = Math.max(this.longestMs, Math.round(tookMs));
      if (tookMs < intervalMs) await sleep(intervalMs - tookMs);
    }
  }
}

interface Trial {
  readonly cluster: SupervisedCluster;
  readonly honest: AppClient;
  /** Calls the same method of the same machine as the honest callers. */
  readonly mallory: AppClient;
}

/** Runs a story, checks that it has lost nothing, and prints its figures. */
async function runTrial(
  callTimeoutMs: number,
  story: (trial: Trial) => Promise<{ load: Load; figures: object }>,
): Promise<void> {
  const cluster = await SupervisedCluster.start(app, { callTimeoutMs, heapMebibytes: 512 });
  try {
    const honest = app.single(await cluster.connect(), 'Till');
    const mallory = app.single(await cluster.connect('mallory'), 'Till');
    const { figures, load } = await story({ cluster, honest, mallory });
    await load.stop();
    const stored = await honest.count();
    const { count, errors, longestMs } = load;
    console.log(
      JSON.stringify({
        ...figures,
        callTimeoutMs,
        longestMs,
        restarts: cluster.restartCount,
        honestCalls: count,
        failed: errors.length,
      }),
    );
    if (errors.length > 0 || stored !== count)
      throw new Error(`${stored} calls are stored; ${errors[0]}\n${cluster.output}`);
    await cluster.assertEqualStates();
    await cluster.assertBackupReplays();
  } finally {
    await cluster.close();
  }
}

function measurePause(bug: Bug, callTimeoutMs: number, shape: typeof FULL_LOAD): Promise<void> {
  return runTrial(callTimeoutMs, async ({ honest, mallory }) => {
    const load = new Load(() => honest.add(''), shape);
    const perSecond = await load.measureRate(2_000);
    load.longestMs = 0;
    const code = await mallory.add(bug).catch((error: { code: string }) => error.code);
    await sleep(1_000);
    return { load, figures: { bug, perSecond, code } };
  });
}

async function measurePauses(): Promise<void> {
  for (const bug of ['loop', 'regexp', 'recursion'] as const)
    for (const callTimeoutMs of [300, 1_000])
      for (const shape of [LIGHT_LOAD, FULL_LOAD]) await measurePause(bug, callTimeoutMs, shape);
  for (const bug of ['growth', 'allocation'] as const) await measurePause(bug, 1_000, LIGHT_LOAD);
}

function measureRepeats(): Promise<void> {
  return runTrial(1_000, async ({ honest, mallory }) => {
    const load = new Load(() => honest.add(''), { lanes: 16, intervalMs: 0 });
    await sleep(5_000);
    const rateBefore = await load.measureRate(10_000);
    const attack = setInterval(() => void mallory.add('loop').catch(() => undefined), 10);
    const rateDuring = await load.measureRate(60_000);
    clearInterval(attack);
    return { load, figures: { rateBefore, rateDuring } };
  });
}

/** @param spinnerCount The number of programs that only use the CPU. */
function measureBusy(minutes: number, spinnerCount: number): Promise<void> {
  return runTrial(1_000, async ({ cluster, honest }) => {
    const spinners = Array.from({ length: spinnerCount }, () => spawn(process.execPath, ['-e', 'for (;;);']));
    // Most calls take less than a millisecond, and a few up to about 200 ms.
    const load = new Load(() => honest.work(Math.floor(1e8 * Math.random() ** 20)), {
      lanes: 1,
      intervalMs: 200,
    });
    let stopCount = 0;
    for (const endMs = Date.now() + minutes * 60_000; Date.now() < endMs; stopCount++) {
      await sleep(8_000 * Math.random());
      const node = cluster.nodes.at(stopCount % cluster.nodes.length)!;
      node.signal('SIGSTOP');
      await sleep(4_000 * Math.random());
      node.signal('SIGCONT');
    }
    for (const spinner of spinners) spinner.kill();
    return { load, figures: { minutes, stopCount } };
  });
}

const [mode, minutes = '60', spinners = String(2 * availableParallelism())] = process.argv.slice(2);
const app = await BuggyApp.build();
try {
  if (mode === 'repeats') await measureRepeats();
  else if (mode === 'busy') await measureBusy(Number(minutes), Number(spinners));
  else await measurePauses();
} finally {
  app.project.remove();
}
