import { confirmLeaving, useAction, useEditableList } from '@decoraft/react';
import { DecoraftError } from 'decoraft/client';
import { expect, it, vi } from 'vitest';
import { renderHook } from '../../support/render-hook.js';
import { startSite } from './site.js';

const createNote = (key: number, text: string) => ({ key, indexKey: 'ada', value: { author: 'ada', text } });
const fail = (code: DecoraftError['code']) => () => Promise.reject(new DecoraftError(code, 'on purpose'));

/** Whether the browser would warn before it leaves the page. */
function isWarning(): boolean {
  const event = new Event('beforeunload', { cancelable: true });
  return !(Reflect.get(globalThis, 'window') as EventTarget).dispatchEvent(event);
}

/** `Notes.add` is not idempotent: each run adds a note. */
async function setUp({ isIdempotent = false } = {}) {
  const site = await startSite();
  const { cluster, notes } = site;
  const options = { getKey: ({ key }: { key: number }) => key, isIdempotent };
  const hook = renderHook(() => useEditableList(notes.page, [{ limit: 10 }], options), undefined);
  await cluster.during(notes.add('old'));
  await cluster.until('the list has the note', () => hook.current.rows.length === 1);
  const describe = ({ rows } = hook.current) =>
    rows.map(({ item, status }) => `${item.value.text} ${status}`).join();
  const waitFor = (rows: string) => cluster.until(rows, () => describe() === rows);
  return { ...site, hook, describe, waitFor };
}

it('a new row is shown once in every render, also between the reply and the next result', async () => {
  const { cluster, describe, hook, notes, waitFor } = await setUp();
  const saving = hook.current.add(createNote(1, 'new'), () => notes.add('new'));
  hook.render(undefined);
  expect(describe()).toBe('new pending,old saved');
  hook.results.splice(0, hook.results.length - 1);
  await waitFor('old saved,new saved');
  expect(await cluster.during(saving)).toBe(true);
  for (const result of hook.results) expect(describe(result).match(/new/g)).toHaveLength(1);
});

it('a saved edit stays in view while the list is offline', async () => {
  const { hook, link, waitFor } = await setUp();
  link.losesResponses = true;
  void hook.current.add(createNote(1, 'new'), async () => undefined);
  await waitFor('new saved,old saved');
  void hook.current.remove(createNote(0, 'old'), async () => undefined);
  await waitFor('new saved');
  expect(isWarning()).toBe(false);
});

it('a command that was not sent has a retry, and two calls of it send the command once', async () => {
  const { cluster, hook, link, notes, page, readNotes, waitFor } = await setUp();
  link.cut({ staysDown: true });
  await cluster.until('the page is offline', () => page.status === 'reconnecting');
  void hook.current.add(createNote(1, 'new'), () => notes.add('new'));
  await waitFor('new failed,old saved');
  expect(isWarning()).toBe(true);
  link.isUp = true;
  await cluster.until('the page is online', () => page.status === 'connected');
  const { discard, retry } = hook.current.rows[0]!;
  for (const action of [retry, retry, discard]) action!();
  await waitFor('old saved,new saved');
  retry!();
  expect(await readNotes('ada')).toEqual(['old', 'new']);
  expect(isWarning()).toBe(false);
});

it('a failed row returns with its user, after an outage of the route for tokens', async () => {
  const { cluster, hook, link, login, notes, page, setUser, waitFor } = await setUp({ isIdempotent: true });
  link.cut({ staysDown: true });
  login.respond = () => Promise.reject(new Error('HTTP 502'));
  void hook.current.add(createNote(1, 'new'), () => notes.add('new'));
  await waitFor('new failed,old saved');
  link.isUp = true;
  await cluster.until('the client is logged out', () => page.status === 'unauthenticated');
  await waitFor('');
  expect(isWarning()).toBe(true);
  setUser('ada');
  await cluster.until('the page is online', () => page.status === 'connected');
  await waitFor('new failed,old saved');
  hook.current.rows[0]!.retry!();
  await waitFor('old saved,new saved');
});

it('a command that may have run is never repeated, unless it is declared idempotent', async () => {
  const { cluster, hook, link, notes, readNotes, waitFor } = await setUp();
  link.losesResponses = true;
  const note = createNote(1, 'new');
  const adding = hook.current.add(note, () => notes.add('new'));
  await waitFor('new failed,old saved');
  link.cut();
  await waitFor('old saved,new failed');
  expect(hook.current.rows[1]).toMatchObject({ error: { mayHaveHappened: true } });
  expect(hook.current.rows[1]!.retry).toBeUndefined();
  const removing = hook.current.remove(note, () => notes.add('never sent'));
  await cluster.pass(1_000);
  hook.current.rows[1]!.discard!();
  await waitFor('old saved,new saved');
  expect([await adding, await removing, await readNotes('ada')]).toEqual([false, false, ['old', 'new']]);
});

it('a retry that was not sent does not deny an earlier attempt', async () => {
  const { cluster, hook, waitFor } = await setUp({ isIdempotent: true });
  const command = vi.fn(fail('Unavailable')).mockImplementationOnce(fail('Indeterminate'));
  void hook.current.remove(createNote(0, 'old'), command);
  await waitFor('old failed');
  hook.current.rows[0]!.retry!();
  await cluster.pass(200);
  expect(command).toHaveBeenCalledTimes(2);
  expect(hook.current.rows).toMatchObject([{ isRemoving: true, error: { mayHaveHappened: true } }]);
});

it('a later edit of a failed row retries the earlier one first', async () => {
  const { hook, waitFor } = await setUp();
  const calls: string[] = [];
  const write = (text: string) => async () => {
    if (calls.push(text) === 1) throw new DecoraftError('Unavailable', 'on purpose');
  };
  const change = (text: string) =>
    hook.current.change(createNote(0, 'old'), createNote(0, text), write(text));
  void change('first');
  await waitFor('first failed');
  await change('second');
  expect(calls).toEqual(['first', 'first', 'second']);
});

it('a refused row leaves with its later edits, and its message ends with the next action', async () => {
  const { cluster, hook, notes, waitFor } = await setUp();
  const note = createNote(1, '');
  const later = vi.fn(fail('NotFound'));
  const results = [hook.current.add(note, () => notes.add('')), hook.current.remove(note, later)];
  await cluster.until('the refusal', () => hook.current.error);
  await waitFor('old saved');
  for (const result of results) await expect(result).rejects.toMatchObject({ code: 'CommandRejected' });
  expect([hook.current.error?.plainMessage, later.mock.calls]).toEqual(['the note of ada is empty', []]);
  await renderHook(() => useAction(async () => undefined), undefined).current.run();
  await cluster.until('the message has ended', () => !hook.current.error);
});

it('the next user can neither see nor retry the edits of the former one', async () => {
  const { cluster, hook, page, setUser, waitFor } = await setUp();
  const command = vi.fn(fail('Unavailable'));
  void hook.current.add(createNote(1, 'secret'), command);
  await waitFor('secret failed,old saved');
  const { retry } = hook.current.rows[0]!;
  setUser('bob');
  await cluster.during(page.refreshToken());
  retry!();
  await waitFor('');
  expect(command).toHaveBeenCalledOnce();
});

it('confirmLeaving only has a question while edits are unsaved, and a yes ends the warning', async () => {
  const { cluster, hook, waitFor } = await setUp();
  const confirm = vi.fn<() => boolean>().mockReturnValueOnce(false).mockReturnValueOnce(true);
  Object.assign(Reflect.get(globalThis, 'window') as object, { confirm });
  expect([confirmLeaving('Leave?'), confirm.mock.calls]).toEqual([true, []]);
  void hook.current.remove(createNote(0, 'old'), fail('Unavailable'));
  await waitFor('old failed');
  await cluster.pass(200);
  expect([confirmLeaving('Leave?'), isWarning()]).toEqual([false, true]);
  expect([confirmLeaving('Leave?'), isWarning()]).toEqual([true, false]);
});

it('an action shows a failure that arrives after a later action, and the same error again', async () => {
  const { cluster } = await startSite();
  const error = new DecoraftError('Unavailable', 'on purpose');
  const useActions = () => ({ bad: useAction(() => Promise.reject(error)), good: useAction(async () => 1) });
  const hook = renderHook(useActions, undefined);
  for (const _ of [1, 2]) {
    void hook.current.bad.run();
    void hook.current.good.run();
    await cluster.until('the error is shown', () => hook.current.bad.error === error);
    void hook.current.good.run();
    await cluster.until('the error has ended', () => !hook.current.bad.error);
  }
});

it('a draft is sent once, warns only if it has changed, and ends when another user logs in', async () => {
  const { cluster, hook, link, setUser } = await setUp();
  const openDraft = () => {
    hook.current.edit(hook.current.rows[0]!.item);
    hook.render(undefined);
    return hook.current.rows[0]!.draft!;
  };
  const value = { author: 'ada', text: 'typed' };
  const command = vi.fn(async () => undefined);
  const { save, set } = openDraft();
  expect(isWarning()).toBe(false);
  set({ value });
  for (const each of [save, save]) each(command);
  await cluster.until('the edit is saved', () => command.mock.settledResults.length > 0);
  await cluster.pass(200);
  expect(command.mock.calls).toMatchObject([[{ value }, { value: { text: 'old' } }]]);

  openDraft().set({ value: { ...value, text: 'private' } });
  hook.render(undefined);
  expect(isWarning()).toBe(true);
  setUser('bob');
  link.cut();
  await cluster.until('the draft has ended', () => hook.current.rows.every(({ draft }) => !draft));
  await cluster.until('the list has loaded for bob', () => hook.current.status === 'live');
  expect(hook.current.rows.filter(({ draft }) => draft)).toEqual([]);
  expect(isWarning()).toBe(false);
});
