/** A call keeps the signals and the async context that its caller has given it. */
import { ReplicatedMapClient, ReplicatedSetClient, ValueClient } from '@decoraft/collections/client';
import type { CallOptions } from 'decoraft/client';
import { combineClients } from 'decoraft/generated/client';
import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, it } from 'vitest';
import { GreeterClient } from '../service/generated/greeter.client.js';
import { NotesClient } from './generated/notes.client.js';
import { catchError, startSite } from './site.js';

interface Client {
  with(options: CallOptions): Client;
}

it('with adds a signal to the earlier one, in each kind of client', async () => {
  const { cluster, notes, page } = await startSite();
  type App = { notes: NotesClient; with(options: CallOptions): App };
  const app = combineClients<App>({}, { notes: (options) => new NotesClient(page, 'notes', options) });
  const row =
    <Own extends Client>(client: Own, call: (own: Own) => Promise<unknown>) =>
    (first: CallOptions, second: CallOptions) =>
      call(client.with(first).with(second) as Own);
  const calls = [
    row(notes, (own) => own.add('late')),
    row(app, (own) => own.notes.add('late')),
    row(new GreeterClient(page, 'greeter'), (own) => own.greet('Ada')),
    row(new ReplicatedMapClient(page, 'map'), (own) => own.set('a', 1)),
    row(new ReplicatedSetClient(page, 'set'), (own) => own.add(1)),
    row(new ValueClient(page, 'value'), (own) => own.set(1)),
  ];
  const reason = new Error('the lock is lost');
  const lost = { signal: AbortSignal.abort(reason) };
  const open = { signal: new AbortController().signal };
  const none = { signal: undefined } as unknown as CallOptions;
  for (const call of calls)
    for (const [first, second] of [
      [lost, open],
      [open, lost],
      [lost, none],
      [lost, {}],
    ] as const)
      expect(await cluster.during(catchError(call(first, second)))).toBe(reason);
  const invalid = notes.with(open).with({ signal: 1 as never });
  expect(await catchError(invalid.add('a'))).toMatchObject({ code: 'InvalidArgument' });
});

it('the same two signals share a live query, which ends with the first', async () => {
  const { cluster, notes } = await startSite();
  const [fence, request] = [new AbortController(), new AbortController()];
  const watch = () => notes.with({ signal: fence.signal }).with({ signal: request.signal }).live.mine();
  expect(watch().subscribe).toBe(watch().subscribe);
  const values = Array.fromAsync(watch());
  await cluster.until('the query is live', () => watch().current);
  fence.abort();
  expect(await cluster.during(values)).toEqual([[]]);
});

it('each listener runs in the async context in which it has subscribed', async () => {
  const { cluster, notes } = await startSite();
  const tenant = new AsyncLocalStorage<string | undefined>();
  const seen = new Set<string>();
  for (const name of ['ada', 'bob', undefined]) {
    const note = (kind: string) => () => void seen.add(`${kind} of ${name} runs as ${tenant.getStore()}`);
    tenant.run(name, () => notes.live.mine().subscribe(note('query')));
    await cluster.during(tenant.run(name, () => notes.onAdded(note('event'))));
  }
  await cluster.pass(200);
  const adding = notes.add('a');
  tenant.run('eve', () => notes.live.mine().optimistic(adding, () => ['a']));
  await tenant.run('eve', () => cluster.pass(500));
  const expected = ['event', 'query'].flatMap((kind) =>
    ['ada', 'bob', undefined].map((name) => `${kind} of ${name} runs as ${name}`),
  );
  expect([...seen].toSorted()).toEqual(expected);
});
