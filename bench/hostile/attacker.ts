/**
 * Attacks all nodes with each attack in a loop of its own, and reports how many rounds each has made.
 * The tokens divide the attacks, or the costly ones would leave no `workMs` for the others.
 */
import {
  type Call,
  encodeSessionPositions,
  encodeWatchRequest,
  GROUP_METHOD,
  type SessionId,
  type SubscriptionId,
} from 'decoraft/internal/protocol';
import { openChannel } from 'decoraft/internal/rpc';
import { once } from 'node:events';
import { Agent, request } from 'node:https';
import { setTimeout as pause } from 'node:timers/promises';
import {
  createDeepFilter,
  createOneWayFlood,
  openSocket,
  RawUser,
  toCall,
  toQuery,
} from '../../test/toolkit/rpc/security/raw-user.js';

const [list = '', seconds = '', pattern = '', ...addresses] = process.argv.slice(2);
const tokens = list.split(',');
/** The attacker shares two cores with its victims, so a loop that fails at once must not spin. */
const PAUSE_MS = 20;

const times = <Result>(count: number, call: (at: number) => Promise<Result>) =>
  Promise.allSettled(Array.from({ length: count }, (_, at) => call(at)));
const dial = async ({ address, token }: Target) => new RawUser(await openChannel(address, { token }));

const patch: unknown = JSON.parse('{ "name": "m", "credits": 1000000, "__proto__": { "a": 1 } }');
const update = toCall('profiles', 'update', '__proto__', patch);
const refusedSet = toCall(
  'map',
  'set',
  'key',
  Array.from({ length: 200_000 }, () => ({})),
);
const wideFilter = toCall('profiles', 'search', {
  op: 'or',
  items: Array.from({ length: 50_000 }, () => ({ op: 'is', value: '' })),
});
const collidingKeys = toCall(
  'profiles',
  'search',
  new Set(Array.from({ length: 10_000 }, (_, at) => BigInt(at) << 64n)),
);
const take = toCall('profiles', 'take', 100_000);
const position = { index: 0, ordinal: 0 };
const positions = Array.from({ length: 50_000 }, (_, at) => ({
  subscription: at as SubscriptionId,
  position,
}));
const floods = [createOneWayFlood(5_000), createOneWayFlood(5_000, Uint8Array.of(1))];

const text = 'x'.repeat(10_000);
const agent = new Agent({ keepAlive: true, rejectUnauthorized: false });

interface Target {
  readonly address: string;
  readonly token: string;
}

interface Round extends Target {
  readonly user: RawUser;
  readonly session: SessionId;
  /** Counts from 0. */
  readonly round: number;
}

/** Skips to a sequence number, even if earlier ones are not applied. */
const at = (session: SessionId, sequence: number) => ({ session, sequence, acknowledged: sequence - 1 });

/** Returns an attack that sends a batch of commands, each with a new key. */
function batch(length: number, create: (key: string) => Call) {
  return ({ round, session, user }: Round) => {
    const calls = Array.from({ length }, (_, each) => create(`${session}/${round}/${each}`));
    return user.propose({ kind: 'command', origin: at(session, round * length + 1), calls });
  };
}

/** Sends a command with a new idempotency key. With `missingBytes`, its body never ends. */
function post({ address, token }: Target, path: string, body: string, missingBytes = 0): Promise<unknown> {
  const headers = {
    authorization: `Bearer ${token}`,
    'content-type': 'application/json',
    'content-length': body.length + missingBytes,
    'idempotency-key': crypto.randomUUID(),
  };
  const sent = request(`https://${address}/api/${path}`, { agent, headers, method: 'POST' }, (reply) =>
    reply.resume(),
  );
  sent[missingBytes > 0 ? 'write' : 'end'](body);
  return once(
    sent.on('error', () => undefined),
    'close',
  );
}

const ATTACKS: Record<string, (round: Round) => Promise<unknown>> = {
  'sequence overflow': ({ session, user }) =>
    user.propose({ kind: 'command', origin: at(session, Number.MAX_SAFE_INTEGER), calls: [update, update] }),
  'undeclared properties': ({ round, session, user }) =>
    user.propose({ kind: 'command', origin: at(session, round * 100 + 1), calls: Array(100).fill(update) }),
  sessions: ({ user }) => times(200, () => user.openSession()),
  'refused work': ({ session, user }) =>
    user.propose({ kind: 'command', origin: at(session, 1), calls: [refusedSet, refusedSet] }),
  'recursive unions': ({ user }) =>
    Promise.all([user.query(toCall('profiles', 'search', createDeepFilter())), user.query(wideFilter)]),
  'colliding keys': ({ user }) => user.query(collidingKeys),
  'unknown subscriptions': ({ session, user }) =>
    user.open(GROUP_METHOD.relayEvents, encodeSessionPositions({ session, positions })),
  subscriptions: ({ round, session, user }) =>
    times(20, (each) => {
      const call = toCall(
        'profiles',
        'onPosted',
        `${round}/${each}`.padEnd([9, 16_000, 500_000][each % 3] ?? 0),
      );
      return user.propose({ kind: 'subscribe', origin: at(session, round * 20 + each + 1), ...call });
    }),
  'unacknowledged replies': ({ round, session, user }) =>
    user.propose({
      kind: 'command',
      origin: { session, sequence: round * 10 + 1, acknowledged: 0 },
      calls: Array(10).fill(take),
    }),
  'entries without effect': ({ round, session, user }) =>
    times(100, (each) =>
      user.propose({
        kind: 'unsubscribe',
        origin: at(session, round + 1),
        subscription: each as SubscriptionId,
      }),
    ),
  async 'live queries'({ round, user }) {
    const added = Array.from({ length: 250 }, (_, each) => each);
    const calls = added.map((each) =>
      round % 2 ? toCall('orders', 'get') : toCall('profiles', 'download', 1e6 - each),
    );
    const stream = await user.open(GROUP_METHOD.live);
    await user.call(
      GROUP_METHOD.watch,
      encodeWatchRequest({ stream, removed: [], added, query: toQuery(calls) }),
    );
  },
  entities: batch(50, (key) => toCall('hoards', 'add', key, 'x', 2_000)),
  'a single machine': batch(5, () => toCall('pile', 'add', text, 1)),
  'distant timers': batch(1, (key) => toCall('hoards', 'addLater', key, 1e9, text, 1)),
  'multiplying timers': batch(2, (key) => toCall('hoards', 'spin', key, 1e6, 2, 0)),
  'multiplying messages': batch(2, (key) => toCall('hoards', 'spin', key, 1e6, 0, 2)),
  'dead letters': batch(1, (key) => toCall('hoards', 'post', key, 'closed', 20)),
  'HTTP results': (target) => times(4, () => post(target, 'profiles/take', '{"bytes":16000}')),
  'HTTP bodies': (target) => times(4, () => post(target, 'pile/add', text.repeat(5), 1)),
  async 'log lines'({ address, token }) {
    const socket = await openSocket(address, token);
    for (const flood of floods) socket.send(flood);
    await once(socket, 'close');
  },
  async connections(target) {
    // Each refused connection costs a handshake, which needs no token: see "Not protected" in the security
    // guide.
    await dial(target).catch(() => pause(250));
  },
};

const selected = Object.entries(ATTACKS).filter(([name]) => new RegExp(pattern).test(name));
const rounds = Object.fromEntries(selected.map(([name]) => [name, 0]));
// Every attack gets its connections and sessions before another one takes the quota.
const targets = tokens.flatMap((token) => addresses.map((address) => ({ address, token })));
const loops = (await Promise.all(targets.map(prepare))).flat();
process.send!('ready');
for (const loop of loops) void repeat(loop);
await pause(Number(seconds) * 1_000);
process.send!(rounds, () => process.exit());

async function prepare(target: Target) {
  const prepared = [];
  const teams = Math.min(tokens.length, selected.length);
  const own = selected.filter((_, each) => each % teams === tokens.indexOf(target.token) % teams);
  for (const [name, attack] of own) {
    const user = await insist(() => dial(target));
    prepared.push({ ...target, name, attack, user, session: await insist(() => user.openSession()) });
  }
  return prepared;
}

/** Retries while a node refuses handshakes, or the leader refuses forwarded requests above `workMs`. */
function insist<Result>(call: () => Promise<Result>): Promise<Result> {
  return call().catch(() => pause(PAUSE_MS).then(() => insist(call)));
}

async function repeat({ attack, name, ...target }: (typeof loops)[number]): Promise<never> {
  for (let round = 0; ; round++) {
    if (!target.user.channel.isOpen) target.user = await dial(target).catch(() => target.user);
    await attack({ ...target, round }).catch(() => undefined);
    rounds[name] = (rounds[name] ?? 0) + 1;
    await pause(PAUSE_MS);
  }
}
