/**
 * `npx tsx bench/hostile/main.ts [SECONDS]`: one token attacks three node processes for 60 s, while a backend
 * and a user keep calling. Compares their calls per second with those before and after the attack.
 */
import { CounterClient } from '@decoraft/collections/client';
import { connect } from 'decoraft/client';
import { createSecret, createToken, takeBackup } from 'decoraft/server';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { ProfilesClient } from '../../test/security/generated/profiles.client.js';
import { ProcessCluster } from '../../test/support/process-cluster.js';
import { getProgramPath, runClient, TYPESCRIPT_FLAGS } from '../support/processes.js';
import { rounded } from '../support/rounded.js';

const seconds = Number(process.argv[2] ?? 60);
const BACKEND_IN_FLIGHT = 64;
/** Like a page that sends its cursor. */
const USER_PAUSE_MS = 20;

const secret = (process.env['DECORAFT_SECRET'] = createSecret());
const cluster = await ProcessCluster.start({
  program: [...TYPESCRIPT_FLAGS, getProgramPath('hostile/node')],
});
try {
  const { addresses } = cluster;
  await using backend = await connect(addresses, { secret });
  await using user = await connect(addresses, { token: await createToken({ secret, id: 'ada' }) });
  const [orders, profiles] = [new CounterClient(backend, 'orders'), new ProfilesClient(user, 'profiles')];
  const during = async (phase: string, work: Promise<unknown>) => {
    const [ofBackend, ofUser, nodes] = await Promise.all([
      measureCalls(work, BACKEND_IN_FLIGHT, () => orders.increment()),
      measureCalls(work, 1, () => profiles.update('ada', { name: 'Ada' }), USER_PAUSE_MS),
      watchNodes(work, addresses),
    ]);
    const failed = ofBackend.failed + ofUser.failed;
    const longestMs = Math.max(ofBackend.longestMs, ofUser.longestMs);
    return {
      phase,
      backendPerSecond: ofBackend.perSecond,
      userPerSecond: ofUser.perSecond,
      failed,
      longestMs,
      ...nodes,
    };
  };
  await during('warm-up', pause(10_000));
  const before = await during('before', pause(10_000));
  const token = await createToken({ secret, id: 'mallory' });
  const attacking = runClient('hostile/attacker', [token, String(seconds), ...addresses]);
  const firstHalf = await during('attack, first half', pause(seconds * 500));
  const secondHalf = await during('attack, second half', attacking);
  await during('recovery', pause(5_000));
  const after = await during('after', pause(10_000));
  console.table([before, firstHalf, secondHalf, after].map(rounded));
  console.log('rounds of each attack:', await attacking);
  for (const name of ['backendPerSecond', 'userPerSecond'] as const) {
    const share = (firstHalf[name] + secondHalf[name]) / (before[name] + after[name]);
    console.log(`${name} during the attack: ${share.toFixed(2)} of that before and after`);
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
  const totals = { done: 0, failed: 0, longestMs: 0 };
  const repeat = async (): Promise<void> => {
    while (isPending()) {
      const calledMs = performance.now();
      await call().then(
        () => totals.done++,
        () => totals.failed++,
      );
      totals.longestMs = Math.max(totals.longestMs, performance.now() - calledMs);
      if (pauseMs > 0) await pause(pauseMs);
    }
  };
  await Promise.all(Array.from({ length: inFlight }, repeat));
  return { ...totals, perSecond: (1_000 * totals.done) / (performance.now() - startedMs) };
}

/** Returns the highest term and resident memory of any node. A higher term means an election. */
async function watchNodes(work: Promise<unknown>, addresses: readonly string[]) {
  const highest = { term: 0, memoryMiB: 0 };
  for (const isPending = track(work); isPending(); await pause(500)) {
    for (const address of addresses) {
      const text = await (await fetch(`http://${address}/metrics`)).text();
      const read = (name: string) => Number(new RegExp(`^${name}\\b.* (\\S+)$`, 'm').exec(text)?.[1]);
      highest.term = Math.max(highest.term, read('decoraft_term'));
      highest.memoryMiB = Math.max(highest.memoryMiB, read('process_resident_memory_bytes') / 2 ** 20);
    }
  }
  return highest;
}
