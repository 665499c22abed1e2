/** Work that the cluster has accepted, and has not done yet. */
import { NamedSubscription } from 'decoraft/client';
import { PAUSE_SERVICE, PauseServiceClient } from 'decoraft/features/pauses';
import assert from 'node:assert/strict';
import { admin, app, getBalance, PATIENT, type Topic, untilEqual } from './common.js';

const { accounts, cardOrders, ledger, mailboxes, shipments } = app;
const pauseService = new PauseServiceClient(admin, PAUSE_SERVICE);
const PAUSED = ['mailboxes', 'shipments'];

/** Keeps the work of the following topics pending. */
export const pauses: Topic = {
  async write() {
    for (const machine of PAUSED) await pauseService.pause(machine);
  },
  read: async (round) => ({
    paused: (await pauseService.list()).flatMap(({ isPaused, name }) => (isPaused ? name : [])).toSorted(),
    letters: [await mailboxes.get(`${round} alarm`).read(), await mailboxes.get(`${round} friend`).read()],
  }),
  async finish() {
    for (const machine of PAUSED) await pauseService.resume(machine);
  },
};

export const timers: Topic = {
  write: (round) => mailboxes.get(`${round} alarm`).setReminders(),
  async finish(round) {
    await untilEqual(() => mailboxes.get(`${round} alarm`).read(), ['reminder']);
    assert.equal(await mailboxes.get(`${round} alarm`).cancelJubilee(), true);
  },
};

export const messages: Topic = {
  async write(round) {
    for (const letter of ['first', 'second']) await mailboxes.get('post').write(`${round} friend`, letter);
  },
  finish: (round) => untilEqual(() => mailboxes.get(`${round} friend`).read(), ['first', 'second']),
};

export const rangeMessages: Topic = {
  async write(round) {
    for (const number of [1, 2]) await mailboxes.get(`${round} street ${number}`).deliver('welcome');
    await mailboxes.get(`${round} town`).circulate(`${round} street `, 'flyer');
  },
  async finish(round) {
    for (const number of [1, 2])
      await untilEqual(() => mailboxes.get(`${round} street ${number}`).read(), ['welcome', 'flyer']);
  },
};

const ORDERS = ['done', 'waiting', 'cancelled'];

/** One run has ended, two wait for a signal, and one waits for its call of a service. */
export const workflows: Topic = {
  async write(round) {
    const customer = `customer of ${round}`;
    await accounts.get(customer).open(customer, []);
    for (const order of ORDERS) await cardOrders.get(`${round} ${order}`).start(customer);
    await cardOrders.get(`${round} done`).confirm('Oslo');
    await cardOrders.get(`${round} done`).result();
    await untilEqual(() => getBalance(customer), 70);
    await shipments.get(round).start(customer);
  },
  async read(round) {
    const runs = [...ORDERS.map((order) => cardOrders.get(`${round} ${order}`)), shipments.get(round)];
    return {
      runs: await Promise.all(runs.map(async (run) => [(await run.status())?.state, await run.args()])),
      result: await cardOrders.get(`${round} done`).result(),
    };
  },
  async finish(round) {
    await cardOrders.get(`${round} waiting`).confirm('Rome');
    assert.equal(await cardOrders.get(`${round} waiting`).result(), 'by post to Rome');
    await cardOrders.get(`${round} cancelled`).cancel();
    await assert.rejects(cardOrders.get(`${round} cancelled`).result(), /Cancelled/);
    assert.equal(await shipments.get(round).result(), 'by post');
    assert.equal(await getBalance(`customer of ${round}`), 75);
  },
};

const subscribe = (name: string) =>
  new NamedSubscription(ledger, { name, events: ['onPosted'], whenFull: 'refuse' });

/** Acknowledges the events of a named subscription until it has received one with this text, and returns them. */
async function consumeThrough(name: string, text: string) {
  const received: { value: string; position: string }[] = [];
  const done = new AbortController();
  const signal = AbortSignal.any([done.signal, AbortSignal.timeout(PATIENT.timeoutMs)]);
  await subscribe(name).consume(
    (events) => {
      received.push(...events);
      if (events.some(({ value }) => value === text)) done.abort();
    },
    { signal },
  );
  return received;
}

export const namedSubscriptions: Topic = {
  async write(round) {
    await subscribe(round).create();
    await ledger.post('news', `${round} consumed`);
    await consumeThrough(round, `${round} consumed`);
    await ledger.post('news', `${round} unread`);
  },
  async finish(round) {
    await ledger.post('news', `${round} new`);
    const texts = (await consumeThrough(round, `${round} new`)).map(({ value }) => value);
    assert.deepEqual(
      texts.filter((text) => text.startsWith(round)),
      [`${round} unread`, `${round} new`],
    );
  },
};

async function getNextPosition(round: string): Promise<string> {
  const name = `position-${round}`;
  await subscribe(name).create();
  await ledger.post('news', name);
  const events = await consumeThrough(name, name);
  await subscribe(name).delete();
  return events.at(-1)!.position;
}

/** A consumer skips all events up to the position that it has stored. */
export const positions: Topic<string> = {
  write: getNextPosition,
  async finish(round, stored) {
    const position = await getNextPosition(round);
    assert.ok(position > stored, `the position ${position} must be after ${stored}`);
  },
};
