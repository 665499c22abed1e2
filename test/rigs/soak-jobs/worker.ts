/** Worker process of `npm run drill -- jobs`: `worker.ts NAME JOURNAL PEERS_AS_JSON MORE_AS_JSON`. */
import { setTimeout as sleep } from 'node:timers/promises';
import { inspect } from 'node:util';
import { Cron, type HandledDelivery, Lock, Queue } from '@decoraft/collections/client';
import { connect, DecoraftError, onAbort } from 'decoraft/client';
import { seededRandom, stableHash } from 'decoraft/internal/base';
import type { Routes } from '../blackbox/processes/names.js';
import { endWithParent } from '../blackbox/processes/parent.js';
import { rewired } from '../blackbox/processes/rewired-dialer.js';
import { type Observation, openJournal } from './journal.js';
import { type Job, JOBS, LOCKS, QUEUES, SESSION_TIMEOUT_MS } from './workload.js';

/** Errors that the documentation announces for calls during faults. */
const EXPECTED = [
  'DeadlineExceeded',
  'Indeterminate',
  'NoLeader',
  'Overloaded',
  'SessionExpired',
  'Unavailable',
];

const [name = '', journalPath = '', peersAsJson = '', moreAsJson = ''] = process.argv.slice(2);
const { routes, seed } = JSON.parse(moreAsJson) as { routes: Routes; seed: number };
const random = seededRandom(stableHash(`${seed} ${name}`));
const append = openJournal(journalPath);
const record = (observation: Observation): void => append(name, observation);

endWithParent();
const cluster = await connect(Object.values(JSON.parse(peersAsJson) as Routes), {
  transport: rewired(routes),
  sessionTimeoutMs: SESSION_TIMEOUT_MS,
  connectTimeoutMs: 120_000,
});
const work = new Queue<string>(cluster, 'queues', QUEUES[0]);
const done = new Queue<string>(cluster, 'queues', QUEUES[1]);
let itemCount = 0;

void repeat(produce);
void repeat(() => consume(work, handle));
void repeat(() => consume(done, ({ id, item }) => record({ kind: 'forwarded', key: item, id })));
for (const lock of LOCKS) void repeat(() => hold(lock));
await Promise.all(JOBS.filter(({ worker = name }) => worker === name).map(schedule));
record({ kind: 'started' });

async function repeat(step: () => Promise<void>): Promise<never> {
  for (;;) {
    await step().catch((error: unknown) => {
      const isExpected = error instanceof DecoraftError && EXPECTED.includes(error.code);
      record(isExpected ? { kind: 'error', code: error.code } : { kind: 'bug', message: inspect(error) });
    });
    await sleep(random() * 1_500);
  }
}

async function produce(): Promise<void> {
  const key = `${name}/${process.pid}/${++itemCount}`;
  await work.enqueue(key, { delayMs: random() < 0.2 ? Math.ceil(random() * 5_000) : 0 });
  record({ kind: 'enqueued', key });
}

/** Without a signal, `consume` must never end. */
async function consume(queue: Queue<string>, handler: (delivery: HandledDelivery<string>) => unknown) {
  const options = { concurrency: 4, visibilityMs: 6_000, retryDelayMs: 200, onFailed: () => undefined };
  const end = await queue.consume(handler, options).catch(String);
  record({ kind: 'bug', message: `consume of ${queue.name} has ended: ${end ?? 'without an error'}` });
}

/** Some items fail once, and some take longer than their visibility timeout. */
async function handle({ attempts, forward, item, receipt, signal }: HandledDelivery<string>): Promise<void> {
  record({ kind: 'delivered', key: item, attempt: attempts, token: receipt });
  await sleep(random() < 0.01 ? 8_000 : random() * 300, undefined, { signal });
  if (attempts === 1 && random() < 0.1) throw new Error('the first attempt fails');
  forward(done.name, item);
}

function schedule({ durationMs, everySeconds, name: job }: Job): Promise<void> {
  const pattern = `*/${everySeconds} * * * * *`;
  return new Cron(cluster, 'cron').schedule(job, pattern, { missed: 'all' }, async (run) => {
    const { attempt, dueMs, signal, token } = run;
    record({ kind: 'runStarted', job, dueMs, attempt, token });
    await sleep(durationMs, undefined, { signal });
    record({ kind: 'runEnded', job, dueMs, lateMs: Date.now() - dueMs });
  }).ready;
}

async function hold({ maxHoldMs, names }: (typeof LOCKS)[number]): Promise<void> {
  const options = random() < 0.2 ? { waitMs: 2_000 } : {};
  const held = await new Lock(cluster, 'locks', names).acquire(options);
  const { signal, token } = held;
  if (!signal.aborted) {
    record({ kind: 'granted', locks: names, token });
    const removeListener = onAbort(signal, () => record({ kind: 'aborted', token }));
    await sleep(random() * maxHoldMs, undefined, { signal }).catch(() => undefined);
    removeListener();
    if (!signal.aborted) record({ kind: 'released', token });
  }
  await held.release();
}
