import type { DecoraftError } from 'decoraft/client';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

let cluster: VirtualCluster;
let counter: CounterClient;

beforeEach(async () => {
  cluster = await VirtualCluster.start();
  counter = new CounterClient(await cluster.connect(), 'counter').with({ timeoutMs: 60_000 });
});

afterEach(() => cluster.close());

/** Issues commands concurrently. Each adds 1, so its result is its position in the order of application. */
const issue = (count: number): Promise<number>[] => Array.from({ length: count }, () => counter.add(1));
const places = (count: number, from = 1): readonly number[] =>
  Array.from({ length: count }, (_, at) => from + at);
const turn = (): Promise<void> => new Promise((resolve) => void setImmediate(resolve));

async function takeSnapshotUnlessStopped(id: string): Promise<void> {
  try {
    await cluster.node(id).takeSnapshot();
  } catch (error) {
    if ((error as DecoraftError).code !== 'Cancelled') throw error;
  }
}

describe('concurrent commands of one client are applied in the order in which they were issued', () => {
  it(
    'including the first, which waits for a session and a leader, and in any number',
    { tags: 'slow' },
    async () => {
      expect(await cluster.during(Promise.all(issue(5_000)))).toEqual(places(5_000));
    },
  );

  it('while connections break', async () => {
    await cluster.during(counter.add(1));
    const answers: Promise<number>[] = [];
    for (let round = 0; round < 20; round++) {
      answers.push(...issue(50));
      for (let turns = 0; turns < round % 4; turns++) await turn();
      cluster.network.sever(cluster.address(await cluster.leader()));
      answers.push(...issue(10));
      await cluster.pass(round * 10);
    }
    expect(await cluster.during(Promise.all(answers))).toEqual(places(1_200, 2));
  });

  it('while the leader is stopped repeatedly', async () => {
    await cluster.during(counter.add(1));
    const answers: Promise<number>[] = [];
    for (let round = 0; round < 6; round++) {
      answers.push(...issue(100));
      for (let turns = 0; turns < round; turns++) await turn();
      const leader = await cluster.leader();
      await cluster.stopNode(leader);
      answers.push(...issue(100));
      await cluster.leader();
      await cluster.startNode(leader);
    }
    expect(await cluster.during(Promise.all(answers))).toEqual(places(1_200, 2));
  });

  it('while all nodes are stopped and restart from logs or snapshots', async () => {
    await cluster.during(counter.add(1));
    const answers: Promise<number>[] = [];
    for (let round = 0; round < 4; round++) {
      answers.push(...issue(100));
      for (let turns = 0; turns < 2 * round; turns++) await turn();
      const snapshots = round % 2 === 1 ? ['a', 'b', 'c'].map(takeSnapshotUnlessStopped) : [];
      for (const id of ['a', 'b', 'c']) await cluster.stopNode(id);
      await Promise.all(snapshots);
      answers.push(...issue(20));
      // Start all of them before awaiting any: a node that bootstraps alone waits for the others.
      await Promise.all(['a', 'b', 'c'].map((id) => cluster.startNode(id)));
    }
    expect(await cluster.during(Promise.all(answers))).toEqual(places(480, 2));
  });
});

describe('a single command', () => {
  it('takes one turn of the event loop for each of its four messages', async () => {
    await cluster.during(counter.add(1));
    for (let turns = 0; turns < 20; turns++) await turn();
    let result: number | undefined;
    void counter.add(1).then((value) => (result = value));
    for (let turns = 0; turns < 4; turns++) await turn();
    expect(result).toBe(2);
  });
});

describe('a cancelled command', () => {
  it('leaves no gap: later commands are applied in order, and the cancelled one before them or never', async () => {
    await cluster.during(counter.add(1));
    for (let round = 0; round < 30; round++) {
      const controller = new AbortController();
      const before = await cluster.during(counter.current());
      const impatient = counter.with({ signal: controller.signal });
      const first = issue(3);
      const given = impatient.add(1).then(
        () => (controller.signal.aborted ? 'answered after the abort' : 'answered'),
        () => 'cancelled',
      );
      const last = issue(3);
      for (let turns = 0; turns < round % 5; turns++) await turn();
      if (round % 3 === 0) cluster.network.sever(cluster.address(await cluster.leader()));
      controller.abort(new Error('enough'));
      const answers = await cluster.during(Promise.all([...first, ...last]));
      const happened = (answers[3] ?? 0) - (answers[2] ?? 0) - 1;
      expect([0, 1]).toContain(happened);
      expect(happened === 0 ? ['cancelled'] : ['cancelled', 'answered']).toContain(await given);
      expect(answers).toEqual([...places(3, before + 1), ...places(3, before + 4 + happened)]);
      expect(await cluster.during(counter.current())).toBe(before + 6 + happened);
    }
  });

  it('reports whether it may have been applied, and no longer delays later commands', async () => {
    await cluster.during(counter.add(1));
    for (const id of ['a', 'b', 'c']) await cluster.stopNode(id);
    const late = counter
      .with({ timeoutMs: 2_000 })
      .add(1)
      .catch((error: unknown) => (error as DecoraftError).code);
    const patient = issue(2);
    expect(['Indeterminate', 'Unavailable']).toContain(await cluster.during(late));
    await Promise.all(['a', 'b', 'c'].map((id) => cluster.startNode(id)));
    expect(await cluster.during(Promise.all(patient))).toEqual([2, 3]);
  });
});

it('results arrive as commands commit, even if new commands are issued all the time', async () => {
  await cluster.during(counter.add(1));
  let answered = 0;
  const answers: Promise<unknown>[] = [];
  for (let round = 0; round < 50; round++) {
    answers.push(...issue(4).map((answer) => answer.then(() => answered++)));
    await cluster.pass(20);
    expect(answers.length - answered).toBeLessThan(60);
  }
  await cluster.during(Promise.all(answers));
});
