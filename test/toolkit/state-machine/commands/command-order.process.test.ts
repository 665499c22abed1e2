import { afterEach, beforeEach, expect, it } from 'vitest';
import { ProcessCluster } from '../../../support/process-cluster.js';

let cluster: ProcessCluster;

beforeEach(async () => {
  cluster = await ProcessCluster.start();
});

afterEach(() => cluster.close());

it(
  'three processes apply the concurrent commands of one client in order and once, while leaders and then all nodes are killed',
  { tags: 'long' },
  async () => {
    const users = await cluster.users(60_000);
    /** Each `set` returns the previous value, so the results form a chain in the order of application. */
    const answers: Promise<string | undefined>[] = [];
    let issued = 0;
    const issue = (count: number): void => {
      for (let left = count; left > 0; left--) answers.push(users.set('chain', String(issued++)));
    };
    for (let round = 0; round < 3; round++) {
      issue(500);
      // Some commands have completed, others are in flight.
      await answers.at(-400);
      const leader = await cluster.leader();
      issue(500);
      await leader.kill();
      issue(100);
      await answers.at(-600);
      leader.start();
    }
    issue(300);
    await answers.at(-200);
    await cluster.killAll();
    issue(100);
    cluster.startAll();
    expect(await Promise.all(answers)).toEqual([
      undefined,
      ...Array.from({ length: issued - 1 }, (_, at) => String(at)),
    ]);
    expect(await users.get('chain')).toBe(String(issued - 1));
  },
);
