import { connect } from 'decoraft/client';
import { entities } from 'decoraft/server';
import { afterEach, expect, it } from 'vitest';
import { BoardClient } from '../../examples/board/src/generated/board.client.js';
import { Board } from '../../examples/board/src/generated/operations.js';
import { closeAll } from '../support/later.js';
import { DENIED, startWithUsers } from './users.js';

const CARD = { id: '1', title: 'Ship it', column: 'To do' } as const;

afterEach(closeAll);

/** Returns Ada's board with one card, as each user reaches it. Grace is a guest. */
async function start() {
  const { address, signIn } = await startWithUsers({ boards: entities(Board) });
  const open = async (id: string) =>
    BoardClient.entities(await signIn(id), 'boards', { timeoutMs: 60_000 }).get('ada');
  const [ada, grace, eve] = await Promise.all([open('ada'), open('grace'), open('eve')]);
  await ada.add(CARD);
  await ada.share(['grace']);
  return { address, ada, grace, eve };
}

it('only the owner of a board and her guests can read or change it', async () => {
  const { address, eve, grace } = await start();
  await expect(connect([address])).rejects.toMatchObject({ code: 'Unauthenticated' });
  const calls = [
    eve.list(),
    eve.present(),
    eve.invited(),
    eve.join(),
    eve.add(CARD),
    eve.move('1', 'Done'),
    eve.remove('1'),
    eve.share(['eve']),
  ];
  expect(await Promise.allSettled(calls)).toMatchObject(calls.map(() => ({ reason: DENIED })));
  await expect(grace.share(['grace', 'eve'])).rejects.toThrow('only ada may share');
  await grace.join();
  expect([await grace.list(), await grace.present()]).toEqual([[CARD], ['grace']]);
});

it('a former guest loses the open board', async () => {
  const { ada, grace } = await start();
  const cards = grace.live.list();
  cards.subscribe(() => undefined);
  await grace.join();
  await expect.poll(() => cards.current).toEqual([CARD]);
  await ada.share([]);
  await ada.remove('1');
  await expect.poll(() => cards.getSnapshot().error).toMatchObject(DENIED);
  expect(await ada.present()).toEqual([]);
});

it('no user can make a board too large to read', async () => {
  const { ada, grace } = await start();
  const long = 'x'.repeat(201);
  for (const field of ['id', 'title'])
    await expect(grace.add({ ...CARD, [field]: long })).rejects.toThrow('200 characters');
  await expect(ada.share([long])).rejects.toThrow('200 characters');
  await expect(ada.share(Array.from({ length: 51 }, String))).rejects.toThrow('50 guests');
});
