/** An application with partitions behaves after a split as before. */
import { toEditCall } from 'decoraft/internal/protocol';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { createRequest, EventReader, STREAM } from '../../../features/http/support.js';
import { toCall, toUser } from '../nested/support.js';
import { count, findKeys, SplitCluster } from '../../../features/split/support.js';
import { FirmClient } from './generated/firm.client.js';
import { MemoClient } from './generated/memo.client.js';
import { TillClient } from './generated/till.client.js';
import { createMachines, findTills } from './support.js';

/** One firm for each of four parts. */
const FIRMS = [0, 1, 2, 3].map((part) => findKeys(1, part, 4)[0]!);
const MOVES = FIRMS[3]!;

let cluster: SplitCluster;

beforeEach(async () => {
  cluster = await SplitCluster.create('abc', { groups: { chat: () => ({ machines: createMachines() }) } });
});
afterEach(() => cluster.close());

async function connect() {
  const group = (await cluster.connect()).group('chat');
  return {
    group,
    firms: FirmClient.entities(group, 'firms'),
    memos: MemoClient.entities(group, 'memos'),
    tills: TillClient.entities(group, 'tills'),
  };
}

async function splitInFour(): Promise<void> {
  for (let left = 3; left > 0; left--) await cluster.split();
}

/** Returns the function that lets the leader append that command. */
function delayNextCommand(group: string): () => void {
  const { proposer } = cluster.getLeader(group);
  const released = Promise.withResolvers<void>();
  vi.spyOn(proposer, 'proposeStamped').mockImplementationOnce(async (...args) => {
    await released.promise;
    return proposer.proposeStamped(...args);
  });
  return () => released.resolve();
}

describe('after a split', () => {
  it('transactions, joins, unique keys, counts and rows work in each part', async () => {
    const { firms, memos, tills } = await connect();
    for (const firm of FIRMS) {
      const [one, other] = findTills(firm);
      await cluster.during(
        Promise.all([
          tills.get(one).pay(other, 1),
          tills.get(one).rename(firm, 'a'),
          memos.get(one).write(2),
        ]),
      );
    }
    await splitInFour();
    for (const firm of FIRMS) {
      const [one, other] = findTills(firm);
      await cluster.during(tills.get(one).pay(other, 2));
      expect(await cluster.during(tills.get(one).read())).toEqual({ cents: -3, lines: [-1, -2] });
      expect(await cluster.during(firms.get(firm).balances())).toEqual([-3, 3]);
      expect(await cluster.during(firms.get(firm).countTills())).toBe(2);
      expect(await cluster.during(tills.byName.count([firm]))).toBe(2);
      expect(await cluster.during(memos.get(one).countRows())).toBe(2);
      await expect(cluster.during(tills.get(other).rename(firm, 'a'))).rejects.toThrow('AlreadyExists');
    }
    expect((await cluster.during(tills.byCents({ limit: 10 }))).items).toHaveLength(8);
  });

  it('events and live results continue, also over HTTP', async () => {
    const [one, other] = findTills(MOVES);
    const booked: number[] = [];
    await cluster.during((await connect()).tills.get(one).onBooked((cents) => void booked.push(cents)));
    const { firms, tills } = await connect();
    const join = firms.get(MOVES).live.balances();
    const page = tills.live.byName({ prefix: [MOVES], limit: 10 });
    for (const live of [join, page]) live.subscribe(() => undefined);
    const request = createRequest(
      `http://localhost/api/tills/${encodeURIComponent(one)}/onBooked`,
      undefined,
      STREAM,
    );
    const stream = new EventReader(await cluster.during(cluster.assembled('a').http.fetch(request)));
    await cluster.until('the stream has begun', () => stream.events.length > 0);
    await splitInFour();
    await cluster.during(tills.get(one).pay(other, 1));
    await cluster.until('both events have arrived', () => [...booked, ...stream.values].join() === '-1,-1');
    await cluster.until(
      'the results are new',
      () => join.current?.length === 2 && page.current?.items.length === 2,
    );
  });

  it('only the part with a partition decides who may list it', async () => {
    const { firms } = await connect();
    await cluster.during(firms.get(MOVES).hire('ada'));
    await cluster.split();
    await cluster.pass(1_000);
    const list = (group: string, user: string) =>
      cluster
        .getReplica(group)
        .query(toCall('tills.byName', [{ prefix: [MOVES], limit: 1 }]), () => toUser(user));
    expect([list('chat', 'ada').kind, list('chat--2', 'ada').kind]).toEqual(['value', 'value']);
    expect(list('chat--2', 'eve')).toMatchObject({ code: 'PermissionDenied' });
  });

  it('an operator reaches equal keys of classes with and without partitions', async () => {
    const { group, tills } = await connect();
    const [key] = findTills(MOVES);
    await cluster.during(tills.get(key).book(1));
    await cluster.split();
    const edit = (machine: string) =>
      cluster.during(group.command(toEditCall({ path: [machine, key, 'cents'], key, json: '1' }, '2')));
    await edit('tills');
    await expect(edit('memos')).rejects.toThrow('memos has no entity');
  });

  it('commands keep their order while the client learns that their class has partitions', async () => {
    const { firms, tills } = await connect();
    await cluster.split();
    await cluster.during(firms.get(MOVES).hire('ada'));
    await cluster.pass(1_000);
    const till = tills.get(findTills(MOVES)[0]);
    const [releaseRoot, releaseChild] = [delayNextCommand('chat'), delayNextCommand('chat--2')];
    const calls = [till.book(1), firms.get(MOVES).hire('bob')];
    await cluster.pass(50);
    await cluster.during(till.with({ overtakeCommands: true }).read());
    calls.push(till.book(2));
    // This reply makes the client look for further commands to send to the child.
    releaseChild();
    await cluster.pass(100);
    releaseRoot();
    await cluster.during(Promise.all(calls));
    expect((await cluster.during(till.read())).lines).toEqual([1, 2]);
  });
});

describe('waitForMessages', () => {
  it.for(['an idle', 'a busy'])('shows the effect of a chain of four messages in %s group', async (kind) => {
    const { group, tills } = await connect();
    await splitInFour();
    const [near, far] = [findTills(FIRMS[1]!)[0], findTills(MOVES)[0]];
    if (kind === 'a busy') {
      const longPath = count(2_000).map((id) => `${FIRMS[Number(id) % 4]}/busy`);
      await cluster.during(tills.get(near).relay(longPath, 1));
    }
    for (let round = 1; round <= 3; round++) {
      await cluster.during(tills.get(near).relay([far, near, far, near], 1));
      await cluster.during(group.waitForMessages());
      expect((await cluster.during(tills.get(near).read())).cents).toBe(round);
    }
    expect((await cluster.during(tills.get(`${MOVES}/busy`).read())).cents).toBe(0);
  });

  it('fails at its deadline without a majority', async () => {
    const { group } = await connect();
    await cluster.split();
    await cluster.closeNode('b', 'c');
    await expect(cluster.during(group.waitForMessages({ timeoutMs: 500 }))).rejects.toMatchObject({
      code: 'Unavailable',
    });
  });
});
