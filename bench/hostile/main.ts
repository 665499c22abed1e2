/**
 * `npm run bench -- hostile [SECONDS] [IDS] [PATTERN]`: one ID attacks three node processes with heaps of
 * 256 MB for 60 s, while a backend and a user keep calling. Compares their calls per second with those before
 * the attack. Exits with 1 after a failed call, an unanswered probe, an election or an exit, or if one ID halves
 * the user's rate.
 */
import { CounterClient } from '@decoraft/collections/client';
import { connect } from 'decoraft/client';
import { createSecret, createToken, takeBackup } from 'decoraft/server';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { ProcessCluster } from '../../test/support/process-cluster.js';
import { getProgramPath, TYPESCRIPT_FLAGS } from '../support/processes.js';
import { rounded } from '../support/rounded.js';
import { HoardClient } from './generated/hoard.client.js';

const [seconds = 60, ids = 1] = process.argv.slice(2, 4).map(Number);
/** Selects attacks by name. */
const pattern = process.argv[4] ?? '';
const CALM_MS = Math.min(10_000, seconds * 250);
const PROBE_TIMEOUT_MS = 5_000;
const BACKEND_IN_FLIGHT = 64;
/** Like a page that sends its cursor. */
const USER_PAUSE_MS = 20;

const secret = (process.env['DECORAFT_SECRET'] = createSecret());
const cluster = await ProcessCluster.start({
  program: ['--max-old-space-size=256', ...TYPESCRIPT_FLAGS, getProgramPath('hostile/node')],
});
try {
  const { addresses } = cluster;
  await using backend = await connect(addresses, { secret });
  await using user = await connect(addresses, { token: await createToken({ secret, id: 'ada' }) });
  const orders = new CounterClient(backend, 'orders');
  const hoard = HoardClient.entities(user, 'hoards').get('ada');
  const during = async (phase: string, work: Promise<unknown>) => {
    const [ofBackend, ofUser, nodes] = await Promise.all([
      measureCalls(work, BACKEND_IN_FLIGHT, () => orders.increment()),
      measureCalls(work, 1, () => hoard.post('ada', 1), USER_PAUSE_MS),
      watchNodes(work, addresses),
    ]);
    const failed = ofBackend.failed + ofUser.failed;
    const longestMs = Math.max(ofBackend.longestMs, ofUser.longestMs);
    return {
      phase,
      backendPerSecond: ofBackend.perSecond,
      userPerSecond: ofUser.perSecond,
      userP99Ms: ofUser.p99Ms,
      failed,
      longestMs,
      ...nodes,
    };
  };
  await during('warm-up', pause(CALM_MS));
  const before = await during('before', pause(CALM_MS));
  const tokens = await Promise.all(
    Array.from({ length: ids }, (_, at) => createToken({ secret, id: `mallory-${at}` })),
  );
  const attacker = fork(getProgramPath('hostile/attacker'), [
    tokens.join(),
    String(seconds),
    pattern,
    ...addresses,
  ]);
  process.on('exit', () => attacker.kill());
  const preparation = await during('attack, connecting', once(attacker, 'message'));
  const attacking = once(attacker, 'message');
  const firstHalf = await during('attack, first half', pause(seconds * 500));
  const secondHalf = await during('attack, second half', attacking);
  const recovery = await during('recovery', pause(CALM_MS / 2));
  const after = await during('after', pause(CALM_MS));
  const phases = [before, preparation, firstHalf, secondHalf, recovery, after];
  console.table(phases.map(rounded));
  for (const node of cluster.nodes) node.assertRunning();
  if (phases.some(({ failed, failedProbes, term }) => failed + failedProbes > 0 || term > before.term))
    process.exitCode = 1;
  console.log('rounds of each attack:', (await attacking)[0]);
  for (const name of ['backendPerSecond', 'userPerSecond'] as const) {
    const share = (firstHalf[name] + secondHalf[name]) / (2 * before[name]);
    console.log(`${name} during the attack: ${share.toFixed(2)} of that before`);
    if (ids === 1 && name === 'userPerSecond' && share < 0.5) process.exitCode = 1;
  }
  console.log(`log lines of all nodes: ${cluster.output.split('\n').length}`);
  const [backup] = await takeBackup({ from: addresses, to: join(cluster.directory, 'backup'), secret });
  console.log(`a verified backup has ${backup?.dataBytes} bytes`);
} finally {
  await cluster.close();
}

/** Returns a function that tells whether `work` is still pending. */
function track(work: Promise<unknown>): () => boolean {
  let isPending = true;
  const settle = (): void => void (isPending = false);
  work.then(settle, settle);
  return () => isPending;
}

async function measureCalls(
  work: Promise<unknown>,
  inFlight: number,
  call: () => Promise<unknown>,
  pauseMs = 0,
) {
  const [isPending, startedMs] = [track(work), performance.now()];
  const totals = { done: 0, failed: 0 };
  const durationsMs: number[] = [];
  const repeat = async (): Promise<void> => {
    while (isPending()) {
      const calledMs = performance.now();
      await call().then(
        () => totals.done++,
        (error: unknown) => totals.failed++ === 0 && console.log(String(error)),
      );
      durationsMs.push(performance.now() - calledMs);
      if (pauseMs > 0) await pause(pauseMs);
    }
  };
  await Promise.all(Array.from({ length: inFlight }, repeat));
  const perSecond = (1_000 * totals.done) / (performance.now() - startedMs);
  const sorted = Float64Array.from(durationsMs).toSorted();
  const p99Ms = sorted[Math.floor(0.99 * sorted.length)] ?? 0;
  return { ...totals, perSecond, p99Ms, longestMs: sorted.at(-1) ?? 0 };
}

/** Resolves with `undefined` unless the node replies in time. */
function probe(address: string, path: string): Promise<string | undefined> {
  return fetch(`http://${address}/${path}`, { signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) })
    .then((response) => response.text())
    .catch(() => undefined);
}

/** Returns the highest term and resident memory of any node. A higher term means an election. */
async function watchNodes(work: Promise<unknown>, addresses: readonly string[]) {
  const highest = { term: 0, memoryMiB: 0, failedProbes: 0, notReady: 0 };
  for (const isPending = track(work); isPending(); await pause(500)) {
    for (const address of addresses) {
      const [ready, text] = await Promise.all([probe(address, 'readyz'), probe(address, 'metrics')]);
      if (ready === undefined || text === undefined) highest.failedProbes += 1;
      // A read through the leader has taken more than 750 ms.
      else if (ready !== 'ok\n') highest.notReady += 1;
      if (text === undefined) continue;
      const read = (name: string) => Number(new RegExp(`^${name}\\b.* (\\S+)$`, 'm').exec(text)?.[1]);
      highest.term = Math.max(highest.term, read('decoraft_term'));
      highest.memoryMiB = Math.max(highest.memoryMiB, read('process_resident_memory_bytes') / 2 ** 20);
    }
  }
  return highest;
}
