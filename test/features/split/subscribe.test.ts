import { DecoraftError } from 'decoraft';
import { expect, it, onTestFinished } from 'vitest';
import { GroupLog } from './group-log.js';
import { MOVES, SplitCluster } from './support.js';

it('a client whose first call after a split is a subscription receives the events of the child', async () => {
  const cluster = await SplitCluster.create();
  onTestFinished(() => cluster.close());
  const { rooms } = await cluster.connectToRooms();
  await cluster.during(rooms.get(MOVES).post('before'));
  await cluster.split();
  const { rooms: fresh } = await cluster.connectToRooms();
  const texts: string[] = [];
  await cluster.during(fresh.get(MOVES).onPosted((text) => texts.push(text)));
  await cluster.during(rooms.get(MOVES).post('after'));
  await cluster.pass(500);
  expect(texts).toEqual(['after']);
});

it('the child knows why a subscription has ended just before the hand-over', () => {
  const parent = new GroupLog();
  const { subscriptions } = parent.replica;
  parent.subscribe(parent.open(), MOVES);
  const [subscription] = subscriptions.all();
  const child = parent.startSplit();
  subscriptions.end([subscription!], new DecoraftError('SubscriptionOverflow', 'too many events'));
  parent.finishSplit(child);
  expect(child.replica.subscriptions.ended(subscription!.id)?.error.code).toBe('SubscriptionOverflow');
});
