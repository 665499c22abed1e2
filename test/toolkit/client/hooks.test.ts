import { useCommand, useConnection, useEvent, useLive, useLiveList } from '@decoraft/react';
import { expect, it } from 'vitest';
import { renderHook } from '../../support/render-hook.js';
import { catchError, startSite } from './site.js';

it.each([[['bob']], [[undefined, 'bob']]])(
  'no hook keeps anything of Ada after the logins %j',
  async (users) => {
    const { cluster, notes, page, setUser } = await startSite();
    await cluster.during(Promise.all([notes.add('ada 1'), notes.add('ada 2')]));
    const events: string[] = [];
    const hook = renderHook(
      () => ({
        status: useConnection(page),
        mine: useLive(notes.mine),
        list: useLiveList(notes.page, { limit: 1 }),
        add: useCommand(notes.add),
        eventError: useEvent(notes.onAdded, (text) => events.push(text)),
      }),
      undefined,
    );
    await cluster.until('the list has a page', () => hook.current.list.hasMore);
    hook.current.list.loadMore();
    await cluster.during(catchError(hook.current.add.run('')));
    await cluster.until('all is shown', () => hook.current.list.items.length === 2 && hook.current.add.error);
    page.once('reset', () => (hook.results.length = 0));
    for (const user of users) {
      setUser(user);
      await cluster.during(page.refreshToken());
      await cluster.pass(200);
      expect(hook.current.status).toBe(user ? 'connected' : 'unauthenticated');
    }
    await cluster.during(notes.add('bob 1'));
    await cluster.pass(200);
    expect(events).toEqual(['bob 1']);
    expect(hook.current).toMatchObject({
      mine: { value: ['bob 1'] },
      list: { items: [{ key: 2 }] },
      eventError: undefined,
    });
    expect(JSON.stringify(hook.results)).not.toMatch(/\bada\b/);
  },
);

it('useEvent repeats a subscription that a reset has interrupted, without an error', async () => {
  const { cluster, link, notes, page, setUser } = await startSite('JWT');
  const events: string[] = [];
  link.losesResponses = true;
  const hook = renderHook(() => useEvent(notes.onAdded, (text) => events.push(text)), undefined);
  await cluster.pass(100);
  link.losesResponses = false;
  setUser('bob');
  await cluster.during(page.refreshToken());
  await cluster.during(notes.add('drums'));
  await cluster.pass(200);
  expect([events, hook.results.filter(Boolean)]).toEqual([['drums'], []]);
});

it('useEvent repeats a subscription whose token was refused', async () => {
  const { cluster, link, login, notes, page, resets, setUser } = await startSite();
  login.respond = () => 'Unauthorized';
  link.cut();
  await cluster.until('the page is offline', () => page.status === 'reconnecting');
  const hook = renderHook(() => useEvent(notes.onAdded, () => undefined), undefined);
  await cluster.until('the refusal', () => hook.current?.code === 'Unauthenticated');
  setUser('ada');
  await cluster.until('the hook has subscribed', () => hook.current === undefined);
  expect(resets).toEqual([]);
});
