/** The machines and services that come with Decoraft. */
import { createLoginToken, decoraftAdapter } from '@decoraft/better-auth/server';
import * as clients from '@decoraft/collections/client';
import { servePage } from '@decoraft/collections/pages';
import { betterAuth } from 'better-auth';
import { organization } from 'better-auth/plugins';
import { Member, Observer } from 'decoraft/membership';
import { FilesClient, sendFile } from 'decoraft/server';
import { ShardWeightsClient } from 'decoraft/sharding';
import express from 'express';
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import {
  addresses,
  app,
  cluster,
  collect,
  connectWith,
  DECADES_MS,
  PATIENT,
  secret,
  type Topic,
  untilEqual,
} from './common.js';

const map = new clients.ReplicatedMapClient(cluster, 'map', PATIENT);
const set = new clients.ReplicatedSetClient(cluster, 'set', PATIENT);
const value = new clients.ValueClient(cluster, 'value', PATIENT);
const counter = new clients.CounterClient(cluster, 'counter', PATIENT);
const weights = new ShardWeightsClient(cluster, 'weights', PATIENT);

export const collections: Topic = {
  async write(round) {
    await map.set(round, { city: 'Oslo' }, { ttlMs: DECADES_MS });
    await set.add(round);
    await value.set([round]);
    await counter.increment(4);
    await weights.setWeight(round, 2);
    await new clients.Barrier(cluster, 'barriers', round, { parties: 1, ...PATIENT }).wait();
  },
  read: async (round) => ({
    map: await map.get(round),
    set: await set.has(round),
    value: await value.get(),
    counter: await counter.get(),
    weights: (await weights.view()).weights,
  }),
};

const cache = new clients.Cache<string>(cluster, 'cache', { ttlMs: DECADES_MS, ...PATIENT });

export const caches: Topic = {
  write: (round) => cache.set(round, 'rendered'),
  read: (round) => cache.get(round),
};

const { timeoutMs } = PATIENT;
const limiter = new clients.RateLimiter(cluster, 'rates', 'trials', {
  limit: 5,
  windowMs: DECADES_MS,
  algorithm: 'sliding-window',
  timeoutMs,
});

export const rateLimits: Topic = {
  write: async (round) => void (await limiter.consume(round, 2)),
  read: (round) => limiter.remaining(round),
};

const charges = new clients.IdempotencyKeys(cluster, 'charges', { ttlMs: DECADES_MS, timeoutMs });

export const idempotencyKeys: Topic = {
  write: async (round) => void (await charges.run(round, () => 'first attempt')),
  read: (round) => charges.run(round, () => 'second attempt'),
};

const getQueue = (round: string) => new clients.Queue<string>(cluster, 'queues', round, PATIENT);

export const queues: Topic = {
  async write(round) {
    const queue = getQueue(round);
    await queue.enqueue('broken');
    for (const delivery of await queue.receive())
      await delivery.reject({ isFinal: true, reason: 'unreadable' });
    await queue.enqueue('normal', { priority: 9, deduplicationId: 'normal' });
    await queue.enqueue('urgent', { priority: 1 });
    await queue.enqueue('delayed', { delayMs: DECADES_MS });
  },
  read: async (round) => ({
    pending: await collect(getQueue(round).items()),
    failed: await collect(getQueue(round).failed()),
  }),
  async finish(round) {
    const queue = getQueue(round);
    await queue.enqueue('duplicate', { deduplicationId: 'normal' });
    const items = (await queue.receive({ max: 5 })).map(({ item }) => item);
    assert.deepEqual(items, ['urgent', 'normal']);
  },
};

/** Leaves out the due times that have passed since the recording. */
async function listRuns(job: string) {
  const status = await new clients.Cron(cluster, 'cron').status(job);
  return status!.history.filter(({ outcome }) => outcome !== 'skipped');
}

/** Starts a worker. The caller stops it. */
async function scheduleJob(job: string): Promise<clients.Cron> {
  const cron = new clients.Cron(cluster, 'cron');
  await cron.schedule(job, '0 0 29 2 *', { missed: 'skip' }, () => undefined).ready;
  return cron;
}

/** One run has ended, and another one waits for a worker. */
export const cronJobs: Topic = {
  async write(round) {
    const cron = await scheduleJob(round);
    await cron.trigger(round);
    await untilEqual(async () => (await listRuns(round)).length, 1);
    await cron.stop();
    await new clients.Cron(cluster, 'cron').trigger(round);
  },
  read: listRuns,
  async finish(round) {
    const cron = await scheduleJob(round);
    await untilEqual(async () => (await listRuns(round)).length, 2);
    await cron.stop();
  },
};

/** Takes a lock, a permit and a leadership, and returns their fencing tokens. */
async function acquireAll(holder: typeof cluster, round: string): Promise<number[]> {
  const lock = await new clients.Lock(holder, 'locks', round, PATIENT).acquire();
  const permit = await new clients.Semaphore(holder, 'semaphores', round, {
    permits: 1,
    ...PATIENT,
  }).acquire();
  const leadership = await new clients.LeaderElection(holder, 'elections', round, PATIENT).campaign();
  return [lock.token, permit.token, leadership.term];
}

/** The holder never closes its session, so that a leader must end it. */
export const fencingTokens: Topic<number[]> = {
  write: async (round) => acquireAll(await connectWith({ secret, sessionTimeoutMs: 15_000 }), round),
  async finish(round, earlier) {
    for (const [at, token] of (await acquireAll(cluster, round)).entries())
      assert.ok(token > earlier[at]!, `the token ${token} must be above ${earlier[at]}`);
  },
};

async function joinOnce(id: string): Promise<number> {
  const member = await Member.join(cluster, {
    id,
    address: 'worker:80',
    groups: [id],
    metadata: { rack: '4' },
  });
  await member.close();
  return member.incarnation;
}

export const members: Topic<number> = {
  write: joinOnce,
  async read(round) {
    await using observer = await Observer.open(cluster);
    return observer.groupMembers(round).map(({ address, id, metadata }) => ({ id, address, metadata }));
  },
  finish: async (round, incarnation) => assert.ok((await joinOnce(round)) > incarnation),
};

/** Adds the page in a folder to the cluster, if the folder exists. Returns the page that the cluster serves. */
async function fetchPage(folder: string): Promise<string> {
  const server = express()
    .use(await servePage(cluster, 'pages', folder))
    .listen(0, '127.0.0.1');
  await once(server, 'listening');
  const response = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`);
  return response.text().finally(() => server.close());
}

export const pages: Topic = {
  async write() {
    mkdirSync('public', { recursive: true });
    writeFileSync('public/index.html', '<h1>Bank</h1>');
    // The plugin for Vite writes this file.
    writeFileSync(
      'public/decoraft-page.json',
      JSON.stringify({ application: 'bank', release: 1, builtMs: 1 }),
    );
    await untilEqual(() => fetchPage('public'), '<h1>Bank</h1>');
  },
  read: () => untilEqual(() => fetchPage('missing'), '<h1>Bank</h1>'),
};

const storedFiles = new FilesClient(cluster.node(addresses[0]!), 'files', PATIENT);

function sendStatement(text: string): Promise<string> {
  writeFileSync('statement.txt', text);
  return sendFile(cluster, 'statement.txt', { timeoutMs });
}

export const files: Topic<string> = {
  write: sendStatement,
  read: (_round, hash) => storedFiles.has(hash),
};

/** Only the record of a deletion keeps a node from copying the file back from another node or from the backup. */
export const deletedFiles: Topic<string> = {
  async write(round) {
    const hash = await sendStatement(`withdrawn in ${round}`);
    await storedFiles.delete(hash);
    return hash;
  },
  read: (_round, hash) => storedFiles.has(hash),
  async finish(round, hash) {
    await sendStatement(`withdrawn in ${round}`);
    assert.ok(await storedFiles.has(hash));
  },
};

const auth = betterAuth({
  secret,
  baseURL: 'http://127.0.0.1',
  database: decoraftAdapter(cluster),
  emailAndPassword: { enabled: true },
  plugins: [organization()],
  // The option `expiresIn` also applies to the cookie, which may last only 400 days.
  databaseHooks: {
    session: { create: { before: async () => ({ data: { expiresAt: new Date(Date.now() + DECADES_MS) } }) } },
  },
});
const toCredentials = (name: string) => ({ name, email: `${name}@example.org`, password: 'correct horse' });

export const logins: Topic<string> = {
  async write(round) {
    const { headers } = await auth.api.signUpEmail({ body: toCredentials(round), returnHeaders: true });
    return headers.getSetCookie()[0]!.split(';')[0]!;
  },
  read: async (_round, cookie) => (await auth.api.getSession({ headers: { cookie } }))!.user,
  async finish(round, cookie) {
    assert.ok(await createLoginToken(auth, { headers: new Headers({ cookie }), secret }));
    await auth.api.signInEmail({ body: toCredentials(round) });
    await assert.rejects(auth.api.signUpEmail({ body: toCredentials(round) }), /already exists/);
  },
};

async function signUp(name: string): Promise<string> {
  return (await auth.api.signUpEmail({ body: toCredentials(name) })).user.id;
}

async function addMember(organizationId: string, name: string): Promise<void> {
  await auth.api.addMember({ body: { organizationId, userId: await signUp(name), role: 'member' } });
}

/** `Club` reads the copies of the members. */
export const teams: Topic<string> = {
  async write(round) {
    const body = { name: round, slug: round, userId: await signUp(`${round}.founder`) };
    const { id } = await auth.api.createOrganization({ body });
    await addMember(id, `${round}.early`);
    assert.equal((await app.clubs.get(id).members()).length, 2);
    return id;
  },
  read: (_round, id) => app.clubs.get(id).members(),
  async finish(round, id) {
    await addMember(id, `${round}.late`);
    assert.equal((await app.clubs.get(id).members()).length, 3);
  },
};
