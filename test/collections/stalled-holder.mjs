/**
 * The process that `stalled-holders.process.test.ts` freezes. Its first message has the address and the rows. Each row
 * holds a resource on a connection of its own, and writes after the second message. The reply has the outcomes.
 */
import { EventEmitter, once } from 'node:events';
import { LeaderElection, Lock, ReplicatedMapClient, Semaphore } from '@decoraft/collections/client';
import { connect } from 'decoraft/client';

const [{ address, rows }] = await once(process, 'message');
const resumed = once(process, 'message');
const open = () => connect([address], { connectTimeoutMs: 30_000, sessionTimeoutMs: 5_000 });
const secondConnection = await open();

const RESOURCES = {
  lock: (cluster, name) => new Lock(cluster, 'locks', name),
  permit: (cluster, name) => new Semaphore(cluster, 'semaphores', name, { permits: 1 }),
  leadership: (cluster, name) => new LeaderElection(cluster, 'elections', name),
};

const FORMS = {
  using: (resource, work) => resource.using(work),
  'await using': async (resource, work, map, afterBlock) => {
    try {
      await using held = await (resource.campaign?.() ?? resource.acquire());
      // Compiled code calls only this disposer in the context of the block.
      // oxlint-disable-next-line no-underscore-dangle -- The variable is never read.
      await using _subscription = map.onChanged('none');
      await work(held);
    } finally {
      await afterBlock();
    }
  },
};

/**
 * The work of each row, which must call `write` or `callService` once. Most wait until the client has `expired`,
 * because the next command could then open a new session.
 */
const WAYS = {
  'at once': ({ write }) => resumed.then(() => write()),
  directly: ({ expired, write }) => expired.then(() => write()),
  'in a second branch': ({ released, write }) => Promise.all([fail(), released.then(() => write())]),
  'from a timer': ({ isReleased, write }) => {
    const timer = setInterval(() => {
      if (!isReleased()) return;
      clearInterval(timer);
      void write();
    }, 20);
    return fail();
  },
  'from an older emitter': async ({ emitter, write }) => {
    await new Promise((resolve) => emitter.once('expired', () => resolve(write())));
  },
  'from an older batcher': ({ batch, expired, write }) => batch(write, expired),
  'from an abort listener': ({ released, signal, write }) => {
    signal.addEventListener('abort', () => void released.then(() => write()));
    return fail();
  },
  'on a second connection': ({ write }) =>
    resumed.then(() => write(new ReplicatedMapClient(secondConnection, 'map'))),
  'through a service': ({ callService }) => resumed.then(callService),
  'through a service, in a second branch': ({ callService, released }) =>
    Promise.all([fail(), released.then(callService)]),
  'through a service, from an older batcher': ({ batch, callService, expired }) =>
    batch(callService, expired),
  'from an older batcher, after the release': ({ batch, released, write }) => {
    void batch(write, released);
    return fail();
  },
  'from an older batcher, after the release, with the signal': ({ batch, map, released, signal, write }) => {
    void batch(() => write(map.with({ signal })), released);
    return fail();
  },
};

/** Ends the work before any call or timer has detected the loss. */
async function fail() {
  await resumed;
  throw new Error('the work has failed');
}

/** Returns a function that passes one write to a loop that runs already. The loop flushes it when it is `due`. */
function startBatcher() {
  const next = Promise.withResolvers();
  const flushed = next.promise.then(({ due, write }) => due.then(() => write()));
  return (write, due) => {
    next.resolve({ write, due });
    return flushed;
  };
}

function toOutcome(call) {
  return call.then(
    () => 'written',
    (error) => (error.data?.lost ? 'refused' : error.code),
  );
}

async function runRow({ form, kind, name, way }, onHolding) {
  const cluster = await open();
  const map = new ReplicatedMapClient(cluster, 'map', { timeoutMs: 60_000 });
  const outcome = Promise.withResolvers();
  const released = Promise.withResolvers();
  const expired = once(cluster, 'sessionExpired');
  const emitter = new EventEmitter();
  void expired.then(() => emitter.emit('expired'));
  let isReleased = false;
  let hasBegun = false;
  let afterwards;
  const tools = {
    map,
    emitter,
    expired,
    batch: startBatcher(),
    released: released.promise,
    isReleased: () => isReleased,
    write: async (client = map) => outcome.resolve(await toOutcome(client.set(name, 'stale'))),
    callService: async () => outcome.resolve(await toOutcome(cluster.service('store').call('set', [name]))),
  };
  const work = ({ signal }) => {
    hasBegun = true;
    const working = WAYS[way]({ ...tools, signal });
    onHolding();
    return working;
  };
  const writeUnrelated = async () => {
    if (!hasBegun) return;
    await expired;
    afterwards ??= await toOutcome(map.set(`unrelated ${name}`, 'later'));
  };
  const resource = RESOURCES[kind](cluster, name);
  const failure = await FORMS[form](resource, work, map, writeUnrelated).catch((error) => error);
  if (!hasBegun) {
    // On a busy computer, the short session may end before the row has its resource.
    if (!['SessionExpired', 'Unavailable'].includes(failure.code)) throw failure;
    await cluster.close();
    return runRow({ form, kind, name, way }, onHolding);
  }
  await writeUnrelated();
  isReleased = true;
  released.resolve();
  return { name, outcome: await outcome.promise, afterwards };
}

const results = [];
// One row at a time, so that a slow computer has time for the heartbeats of the earlier ones.
for (const row of rows) await new Promise((resolve) => results.push(runRow(row, resolve)));
process.send('holding');
process.send(await Promise.all(results));
