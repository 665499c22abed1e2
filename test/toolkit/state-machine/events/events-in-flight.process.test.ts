import { type ChildProcess, fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { until } from '../../../support/node-process.js';
import { ProcessCluster } from '../../../support/process-cluster.js';

/** Each command publishes one event to every subscriber, which multiplies the events by a hundred. */
const COMMANDS = Number(process.env['EVENTS_IN_FLIGHT_COMMANDS'] ?? 1_000);
const SUBSCRIBERS = Number(process.env['EVENTS_IN_FLIGHT_SUBSCRIBERS'] ?? 100);
const LIMIT_MS = 60_000 + COMMANDS * SUBSCRIBERS;
const PROGRAM = fileURLToPath(new URL('subscribers.mjs', import.meta.url));

interface Report {
  readonly min: number;
  readonly max: number;
  readonly wrong: readonly unknown[];
  readonly ended: number;
}

let cluster: ProcessCluster;
let subscribers: ChildProcess;
const said: unknown[] = [];

beforeEach(async () => {
  cluster = await ProcessCluster.start();
});

afterEach(async () => {
  subscribers.kill('SIGKILL');
  await cluster.close();
});

const next = async <Message>(): Promise<Message> =>
  (await until('the subscribers answer', () => said.shift(), LIMIT_MS)) as Message;

async function report(): Promise<Report> {
  subscribers.send('report');
  return next<Report>();
}

it(
  `delivers ${COMMANDS * SUBSCRIBERS} events in flight to ${SUBSCRIBERS} subscribers once and in order when the leader is killed`,
  { tags: 'long', timeout: 2 * LIMIT_MS },
  async () => {
    const users = await cluster.users(120_000);
    await users.set('ready', '1');
    subscribers = fork(PROGRAM, [JSON.stringify(cluster.addresses), `${SUBSCRIBERS}`, 'hot']);
    subscribers.on('message', (message) => void said.push(message));
    expect(await next()).toEqual({ ready: SUBSCRIBERS });

    // While no client reads, all published events are in flight: on the replicas, the leader and in the
    // kernel.
    subscribers.kill('SIGSTOP');
    for (let begun = 0; begun < COMMANDS; begun += 200) {
      const count = Math.min(200, COMMANDS - begun);
      await Promise.all(Array.from({ length: count }, (_, at) => users.set('hot', `${begun + at}`)));
    }
    const first = await cluster.leader();
    await first.kill();
    subscribers.kill('SIGCONT');

    // Kill the next leader, too, after it has delivered some of the events.
    await until('some have arrived', async () => (await report()).max > COMMANDS / 4, LIMIT_MS);
    first.start();
    await (await cluster.leader()).kill();
    const arrived = await until(
      'all have arrived',
      async () => {
        const now = await report();
        return now.min >= COMMANDS || now.wrong.length > 0 || now.ended > 0 ? now : undefined;
      },
      LIMIT_MS,
    );
    expect(arrived).toEqual({ min: COMMANDS, max: COMMANDS, wrong: [], ended: 0 });

    // No event arrives a second time later.
    await users.set('hot', `${COMMANDS}`);
    await until('one more has arrived', async () => (await report()).min > COMMANDS, LIMIT_MS);
    expect(await report()).toEqual({ min: COMMANDS + 1, max: COMMANDS + 1, wrong: [], ended: 0 });
  },
);
