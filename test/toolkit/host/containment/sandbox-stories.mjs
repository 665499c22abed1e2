/** Runs one story of `sandbox.process.test.ts`, and prints its result as JSON. Arguments: the story, and a directory. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { Script } from 'node:vm';
import { Worker } from 'node:worker_threads';
import { callGuard, noopLogger, runUserCode, withoutTimeLimit } from 'decoraft/internal/base';
import { openProcessSandbox } from 'decoraft/internal/sandbox';

const [story, directory] = process.argv.slice(2);
const sandbox = openProcessSandbox({ group: 'main', directory, logger: noopLogger });
sandbox.setTerms([2, 5]);

/** Returns the fault of a call, or else the outcome of its last run. */
function runCall(limits, body) {
  let outcome;
  let state = sandbox.begin(limits);
  for (; state.kind === 'run'; state = sandbox.end()) {
    try {
      outcome = { kind: 'returned', value: body() };
    } catch (thrown) {
      outcome = { kind: 'threw', thrown };
    }
  }
  return state.kind === 'fault' ? state : outcome;
}

function run(code, options = {}) {
  const call = { call: { method: 'cart.add' }, position: { index: 7, step: 1 }, isLarge: false };
  return runCall({ ...call, limitMs: 50, isSuspect: false, ...options }, () => runUserCode(code));
}

/** Released code does this in each loop. */
const poll = () => callGuard.signal[0] !== 0 && callGuard.stop();

/** Runs a call until the watchdog has recorded it. */
const runUntilRecorded = () =>
  run(
    () => {
      while (!existsSync(`${directory}/running-call`));
    },
    { limitMs: 60_000 },
  );

const DEBUGGER = `const session = new (require('node:inspector').Session)();
session.connectToMainThread();
setInterval(() => {}, 1_000);
session.on('Debugger.paused', () => setTimeout(() => session.post('Debugger.resume', () => session.disconnect()), 500));
session.post('Debugger.enable', () => require('node:worker_threads').parentPort.postMessage(0));`;

const STORIES = {
  records: () => sandbox.records,
  recorded() {
    const result = runUntilRecorded();
    sandbox.close();
    return result;
  },
  killed() {
    sandbox.setUnreached({ first: 7, last: 9 });
    process.kill(process.pid, 'SIGKILL');
  },
  exiting() {
    // Long enough for the watchdog to connect to the inspector.
    const endMs = performance.now() + 200;
    run(
      () => {
        while (performance.now() < endMs);
      },
      { limitMs: 60_000 },
    );
    process.exit(3);
  },
  paused() {
    spawn('sh', ['-c', `while sleep 0.5 && kill -CONT ${process.pid}; do :; done`], {
      stdio: 'ignore',
    }).unref();
    let wasPaused = false;
    return run(() => {
      if (wasPaused) return 'finished';
      wasPaused = true;
      process.kill(process.pid, 'SIGSTOP');
      // Waits for the timeout, which the pause has usually passed.
      return Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    });
  },
  starved() {
    const idle = new Int32Array(new SharedArrayBuffer(4));
    let tries = 0;
    // Like a busy computer, this gives the call a tenth of the time.
    const crawl = () => {
      for (tries += 1; ; poll()) {
        const start = process.cpuUsage();
        while (process.cpuUsage(start).user + process.cpuUsage(start).system < 10_000);
        Atomics.wait(idle, 0, 0, 90);
      }
    };
    return { ...run(crawl, { limitMs: 300 }), tries };
  },
  costlyTimeouts() {
    const idle = new Int32Array(new SharedArrayBuffer(4));
    const { runInContext } = Script.prototype;
    let costMs = 0;
    // As on a busy computer, the thread of each timeout starts late.
    Script.prototype.runInContext = function (...args) {
      costMs += 20;
      Atomics.wait(idle, 0, 0, 20);
      return runInContext.apply(this, args);
    };
    run(() => undefined, { isRepeat: true });
    const ofRepeatMs = costMs;
    for (let at = 0; at < 100; at++) run(() => undefined, { call: { method: `cart.method${at}` } });
    runCall({ call: { method: 'cart.notify' }, limitMs: 60_000, isSuspect: true }, () => {
      for (let at = 0; at < 100; at++) runUserCode(() => undefined);
    });
    return { costMs, ofRepeatMs };
  },
  collected() {
    const objects = Array.from({ length: 2_000_000 }, (_, number) => ({ number, list: [] }));
    let wasCollected = false;
    return run(() => {
      if (wasCollected) return objects.length;
      wasCollected = true;
      globalThis.gc();
      return poll();
    });
  },
  loading() {
    const start = process.cpuUsage();
    const load = () => {
      while (process.cpuUsage(start).user < 200_000) poll();
      return 'loaded';
    };
    return run(() => withoutTimeLimit(() => runUserCode(load)));
  },
  async debugged() {
    const worker = new Worker(DEBUGGER, { eval: true, execArgv: [] });
    await once(worker, 'message');
    let runCount = 0;
    const result = run(() => {
      runCount += 1;
      // oxlint-disable-next-line no-debugger -- This is the subject of the story.
      debugger;
      poll();
      return runCount;
    });
    await worker.terminate();
    return result;
  },
  unstoppable() {
    for (let call = 0; call < 10_000; call++) run(() => undefined);
    return run(() => /^(a+)+$/.test(`${'a'.repeat(60)}b`));
  },
  slowStack() {
    const backtrack = () => /^(a+)+$/.test(`${'a'.repeat(60)}b`);
    let tries = 0;
    // Each stack that the watchdog reads during the first try lasts until the timeout.
    Error.prepareStackTrace = (_error, frames) =>
      tries === 1 && frames.some((frame) => frame.getFunctionName() === 'backtrack') ? backtrack() : '';
    return run(() => ++tries && backtrack(), { limitMs: 10 });
  },
  allocating: () => run(() => Object.assign([], { length: 1e9 }).fill(0), { limitMs: 60_000 }),
  growing: () =>
    run(
      () => {
        for (const kept = []; ; poll()) kept.push(Array.from({ length: 1_000 }, () => 0.5));
      },
      { limitMs: 60_000 },
    ),
  growingOutsideOfHeap: () =>
    run(
      () => {
        for (const kept = []; kept.length < 1_000; poll()) kept.push(new Uint8Array(2 ** 20).fill(1));
      },
      { limitMs: 60_000 },
    ),
  native: () => run(() => Object.assign([], { length: 2 ** 30 }).lastIndexOf(1)),
  crashing: () => run(() => process.kill(process.pid, 'SIGKILL'), { isSuspect: true }),
};

// A node's watchdog has started long before its first call.
runUntilRecorded();
console.log(JSON.stringify(await STORIES[story]()));
