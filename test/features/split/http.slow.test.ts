import { afterEach, describe, expect, it } from 'vitest';
import { createRequest, EventReader, readReply, STREAM } from '../http/support.js';
import { count, createMachines, findKeys, MOVES, SplitCluster, STAYS } from './support.js';

let cluster: SplitCluster;

afterEach(() => cluster.close());

/** Moves in the first split, and again in that of `chat--2`. */
const MOVES_TWICE = findKeys(1, 3, 4)[0]!;

function request(path: string, body?: unknown, headers = {}, node = 'a'): Promise<Response> {
  const url = `http://localhost/api/rooms${path}`;
  return cluster.during(cluster.assembled(node).http.fetch(createRequest(url, body, headers)));
}

async function call(...args: Parameters<typeof request>): Promise<unknown> {
  return (await readReply(request(...args))).body;
}

const post = (key: string, text: string) => call(`/${key}/post`, { text });

const subscribe = (key: string, lastId?: string, node?: string) =>
  request(`/${key}/onPosted`, undefined, { ...STREAM, ...(lastId && { 'last-event-id': lastId }) }, node);

async function open(...args: Parameters<typeof subscribe>): Promise<EventReader> {
  const response = await subscribe(...args);
  expect(response.status).toBe(200);
  const reader = new EventReader(response);
  await cluster.until('the stream has an ID', () => reader.events.length > 0);
  return reader;
}

async function read(reader: EventReader, length: number): Promise<unknown[]> {
  await cluster.until('the events have arrived', () => reader.hasEnded || reader.values.length >= length);
  return reader.values;
}

async function start(groupLimits = {}): Promise<void> {
  cluster = await SplitCluster.create('abcd', {
    groups: { chat: () => describeChat(groupLimits) },
  });
  await cluster.until('chat has a leader', () => cluster.replicas('chat').some(({ isLeader }) => isLeader));
  await cluster.pass(500);
}

const describeChat = (groupLimits: object) => ({ machines: createMachines(), groupLimits });

describe('HTTP on a split group', () => {
  it('never denies an entity while the nodes restart', async () => {
    cluster = await SplitCluster.create('abcd', { groups: { chat: () => describeChat({}) } });
    await cluster.pass(3_000);
    await cluster.split();
    await post(MOVES, 'kept');
    await cluster.closeNode('a', 'b', 'c', 'd');
    cluster.loseDisk('a');
    const replies: Promise<Response>[] = [];
    for (const id of 'abcd') {
      await cluster.startAll(id);
      replies.push(
        cluster.assembled(id).http.fetch(createRequest(`http://localhost/api/rooms/${MOVES}/list`)),
      );
    }
    for (const { status } of await cluster.during(Promise.all(replies))) expect(status).toBeOneOf([200, 503]);
    await cluster.pass(3_000);
    expect(await call(`/${MOVES}/list`)).toEqual(['kept']);
    expect((await request('-unknown/list')).status).toBe(404);
  });

  it('runs commands, queries and live queries, lists keys, and keeps idempotency keys', async () => {
    await start();
    const keyed = (key: string, name: string, node?: string) =>
      call(`/${key}/post`, { text: name }, { 'idempotency-key': `${key} ${name}` }, node);
    for (const key of [STAYS, MOVES]) expect(await keyed(key, 'before')).toBe(1);
    const live = new EventReader(await request(`/${MOVES}/list`, undefined, STREAM));
    await cluster.split();
    for (const key of [STAYS, MOVES]) {
      expect([await post(key, 'plain'), await keyed(key, 'after')]).toEqual([2, 3]);
      // The clients of the other nodes start at the parent.
      for (const node of 'abc') expect([await keyed(key, 'before', node)]).toEqual([1]);
      expect(await keyed(key, 'after', 'd')).toBe(3);
      expect(await call(`/${key}/list`)).toEqual(['before', 'plain', 'after']);
    }
    expect(await call('')).toEqual([STAYS, MOVES].toSorted());
    await cluster.pass(500);
    expect(live.values.at(-1)).toEqual(['before', 'plain', 'after']);
  });

  it(
    'continues a stream of events through two splits, and beyond the timeout of its session',
    { tags: 'slow' },
    async () => {
      // Fewer than are sent, so the children must receive the acknowledgements.
      await start({ pendingEvents: 16 });
      const early = await open(MOVES_TWICE);
      let sent = 0;
      for (const name of ['chat', 'chat--2']) {
        const splitting = cluster.assembled('a').splitGroup(name);
        const state = { isDone: false };
        void splitting.finally(() => (state.isDone = true));
        while (!state.isDone) await post(MOVES_TWICE, `${sent++}`);
      }
      const [late, before] = [await open(MOVES_TWICE, undefined, 'd'), sent];
      await cluster.pass(35_000, 100);
      while (sent < before + 20) await post(MOVES_TWICE, `${sent++}`);
      expect(await read(early, sent)).toEqual(count(sent));
      expect(await read(late, 20)).toEqual(count(sent).slice(before));
    },
  );

  it('resumes after an ID from before the split, or reports the gap', async () => {
    await start({ pendingEvents: 16 });
    const unread = await open(MOVES);
    const { lastId: beforeAll } = unread;
    await unread.close();
    const first = await open(MOVES);
    await post(MOVES, '0');
    await read(first, 1);
    await first.close();
    await post(MOVES, '1');
    await cluster.split();
    const late = await open(MOVES);
    await late.close();
    await post(MOVES, '2');
    const resumed = [
      await open(MOVES, beforeAll, 'b'),
      await open(MOVES, first.lastId, 'c'),
      await open(MOVES, late.lastId, 'd'),
    ];
    for (const text of count(20).slice(3)) await post(MOVES, text);
    for (const [at, reader] of resumed.entries())
      expect(await read(reader, 20 - at)).toEqual(count(20).slice(at));
    await cluster.pass(1_000);
    for (const id of [beforeAll, first.lastId, late.lastId])
      expect((await subscribe(MOVES, id)).status).toBe(410);
  });
});
