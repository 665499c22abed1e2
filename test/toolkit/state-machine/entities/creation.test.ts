import { Secret } from 'decoraft';
import { IMPORT_DATA, IMPORT_MACHINE, operationId, toInternalCall } from 'decoraft/internal/protocol';
import { encodeImportedData } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createErasure } from '../../../rigs/swarm/features/erasures.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';
import { createReplica, SharedLog, toUser, view } from '../nested/support.js';
import { createCall } from '../../../features/split/group-log.js';
import { BinderClient } from './generated/binder.client.js';
import { BinderClerkClient } from './generated/binder-clerk.client.js';
import { Binder, BinderClerk, BinderReview } from './generated/operations.js';

const QUOTAS = { entities: 9, storedBytes: 1e6, timers: 9, messages: 9, subscriptions: 9, sessions: 9 };

const createMachines = () => ({ binders: entities(Binder), clerks: entities(BinderClerk) });
const createLog = () => new SharedLog([createReplica(createMachines())]);

describe('a class with commands that create', () => {
  it('keeps a deleted entity deleted, until such a command runs', () => {
    const log = createLog();
    expect(log.call('binders.rename', 'a', 'early')).toBe('NotFound');
    expect(log.call('binders.create', 'a', 'first')).toBe('first');
    expect(log.call('binders.create', 'a', 'second')).toBe('second');
    log.call('binders.renameLater', 'a', 'timer');
    log.call('binders.remove', 'a');
    expect(log.call('binders.rename', 'a', 'late')).toBe('NotFound');
    log.settle();
    expect(log.query('binders.read', 'a')).toBe('NotFound');
    expect(log.query('binders.$keys', '', '')).toEqual([]);
    expect(log.replica.messages.status.failed).toBe(0);
    expect(log.call('binders.create', 'a', 'third')).toBe('third');
  });

  it.each([
    [['rename'], 'NotFound', 'NotFound'],
    [['read'], 'NotFound', 'NotFound'],
    [['create', 'read', 'rename'], undefined, 'rename'],
    [['create', 'remove', 'rename'], 'NotFound', 'NotFound'],
    [['create', 'remove', 'read'], 'NotFound', 'NotFound'],
  ])('sees the earlier calls of a transaction: %j', (methods, outcome, title) => {
    const log = createLog();
    expect([log.call('clerks.perform', 'a', methods), log.query('binders.read', 'a')]).toEqual([
      outcome,
      title,
    ]);
  });

  it('has live queries that follow the existence of an entity', () => {
    const log = createLog();
    const viewers = ['binders.read', 'clerks.describe'].map((query) =>
      view(log.replica, 'ada', query, ['a']),
    );
    const read = () => viewers.map((viewer) => viewer.read());
    expect(read()).toEqual(['NotFound', 'caught NotFound']);
    log.call('binders.create', 'a', '');
    expect(read()).toEqual(['', '']);
    log.call('binders.remove', 'a');
    expect(read()).toEqual(['NotFound', 'caught NotFound']);
  });

  it('refuses a stranger in the same words, whether or not the entity exists', () => {
    const binders = testMachine(entities(Binder), { name: 'binders', receivers: createMachines() });
    const binder = binders.get('a');
    const clerk = binders.$receivers.clerks.get('a');
    const calls = [() => binder.rename(''), binder.read, () => clerk.perform(['rename']), clerk.enter];
    function listRefusals(): unknown[] {
      binders.$principal = toUser('eve');
      return calls.map((call) => {
        try {
          return call();
        } catch (thrown) {
          return String(thrown);
        }
      });
    }
    const whileMissing = listRefusals();
    expect(whileMissing).toEqual(calls.map(() => expect.stringContaining('PermissionDenied')));
    binders.$principal = toUser('ada');
    binder.create('secret');
    expect(listRefusals()).toEqual(whileMissing);
  });

  it.each(['command', 'droppable', 'query'] as const)(
    'lets a run catch the failure of a %s step',
    async (kind) => {
      const reviews = testMachine(entities(BinderReview), { receivers: createMachines() });
      reviews.get('1').start(kind);
      await reviews.$advanceAsync();
      const result = expect.stringContaining('NotFound: binders["a"] does not exist');
      expect(reviews.get('1').status()).toMatchObject({ state: 'completed', result });
    },
  );

  it('can be imported and erased', () => {
    const log = createLog();
    log.call('binders.create', 'other', '');
    const data = new Secret(
      encodeImportedData({ kind: 'part', fields: { title: 'old' }, tables: [], timers: [] }),
    );
    const call = createCall(
      IMPORT_DATA.name,
      ['binders', 'a', data, true, undefined, undefined],
      IMPORT_MACHINE,
    );
    log.append({
      kind: 'command',
      origin: { session: log.session, acknowledged: 1, sequence: 2 },
      calls: [call],
    });
    expect(log.query('binders.read', 'a')).toBe('old');
    log.append(createErasure('binders', 'a'));
    expect(log.query('binders.read', 'a')).toBe('NotFound');
  });

  it('names the missing entity to clients and operators', async () => {
    const cluster = await VirtualCluster.start({}, { machines: createMachines });
    onTestFinished(() => cluster.close());
    const connection = await cluster.connect();
    const binder = BinderClient.entities(connection, 'binders').get('a');
    const reset = {
      machine: 'binders',
      operation: operationId('reset'),
      name: 'reset',
      args: ['a'],
      key: 'a',
    };
    for (const call of [
      () => binder.rename(''),
      binder.read,
      () => connection.command(toInternalCall(reset)),
    ])
      await expect(cluster.during<unknown>(call())).rejects.toMatchObject({
        code: 'NotFound',
        message: expect.stringMatching(/^NotFound: binders\["a"] does not exist/),
        plainMessage: 'this item does not exist',
        data: { missingEntity: { machine: 'binders', key: 'a' } },
      });
    const live = binder.live.read();
    live.subscribe(() => undefined);
    await cluster.until('the live query fails', () => live.getSnapshot().error?.code === 'NotFound');
    await cluster.during(binder.create('new'));
    await cluster.until('the live query recovers', () => live.current === 'new');
  });

  it('cannot be a single machine', () => {
    expect(() => testMachine(new Binder())).toThrow('Binder.create has the option creates');
    expect(() => testMachine(new BinderClerk())).toThrow('BinderClerk.inspect has the option dropIfMissing');
  });
});

describe('a late message', () => {
  function sendAs(log: SharedLog, user: string, method: string, count: number): unknown[] {
    log.principal = { ...toUser(user), quotas: QUOTAS };
    log.openSession();
    const outcomes = new Set<unknown>();
    for (let left = count; left > 0; left--) {
      log.replica.quotas.beginTurn(user);
      outcomes.add(log.call(`clerks.${method}`, 'a'));
    }
    return [...outcomes];
  }

  it('is a dead letter that an operator can retry', () => {
    const log = createLog();
    log.call('clerks.sendRename', 'a');
    expect(log.query('binders.read', 'a')).toBe('NotFound');
    log.call('binders.create', 'a', '');
    log.append({ kind: 'resolve-messages', action: 'retry', selection: { state: 'failed' } });
    expect(log.query('binders.read', 'a')).toBe('sent');
  });

  it('fills neither the quota of its sender nor the room of other users, also after a restart', () => {
    const log = createLog();
    expect(sendAs(log, 'ada', 'sendRename', 60)).toEqual([undefined]);
    log.replica.restore(log.replica.snapshot());
    expect(sendAs(log, 'ada', 'sendRename', 60)).toEqual([undefined]);
    sendAs(log, 'bob', 'sendRename', 1);
    expect(log.replica.messages.status).toEqual({ pending: 0, waiting: 0, failed: 121 });
    log.append({ kind: 'resolve-messages', action: 'discard', selection: { state: 'failed' } });
    sendAs(log, 'ada', 'sendRename', 1);
    expect(log.replica.messages.status.failed).toBe(1);
  });

  it('fills the quota of its sender beyond its own room, and is never dropped', () => {
    const log = createLog();
    const { semantics } = log.replica;
    const messages = { ...semantics.messages, maxLate: 8 };
    Object.defineProperty(log.replica, 'semantics', { value: { ...semantics, messages } });
    const accepted = messages.maxLate / 2 + QUOTAS.messages;
    expect(sendAs(log, 'mallory', 'sendRename', accepted)).toEqual([undefined]);
    expect(sendAs(log, 'mallory', 'sendRename', 1)).toEqual(['Overloaded']);
    expect(sendAs(log, 'ada', 'sendRename', 1)).toEqual([undefined]);
    expect(log.replica.messages.status).toEqual({ pending: 0, waiting: 0, failed: accepted + 1 });
  });

  it('is dropped and counted if its command allows that, so it never fills a quota', () => {
    const log = createLog();
    const { semantics } = log.replica;
    const messages = { ...semantics.messages, maxLate: 8 };
    Object.defineProperty(log.replica, 'semantics', { value: { ...semantics, messages } });
    log.call('binders.create', 'a', '');
    sendAs(log, 'ada', 'sendTouch', 1);
    expect(log.query('binders.read', 'a')).toBe('touched');
    log.call('binders.remove', 'a');
    expect(sendAs(log, 'ada', 'sendTouch', 30)).toEqual([undefined]);
    log.replica.restore(log.replica.snapshot());
    expect(sendAs(log, 'ada', 'sendTouch', 30)).toEqual([undefined]);
    expect(log.replica.messages.status).toEqual({ pending: 0, waiting: 0, failed: 0 });
    const selections = [{}, { command: 'binders' }, { command: 'binders.rename' }, { key: 'a' }];
    const dropped = [{ command: 'binders.touch', count: 60 }];
    expect(selections.map((each) => log.replica.messages.list({ ...each, state: 'failed' }).dropped)).toEqual(
      [dropped, dropped, undefined, undefined],
    );
  });

  it('does not create its entity if it may be dropped, and is kept if another entity is missing', () => {
    const log = createLog();
    log.call('clerks.sendInspect', 'a');
    expect(log.query('clerks.$keys', '', '')).toEqual(['a']);
    log.call('clerks.sendInspect', 'inspector');
    expect(log.replica.messages.list({ state: 'failed' })).toMatchObject({
      records: [{ error: { code: 'NotFound' } }],
      dropped: [{ command: 'clerks.inspect', count: 1 }],
    });
  });

  it('appears in the metrics if it is dropped', async () => {
    const cluster = await VirtualCluster.start({}, { machines: createMachines });
    onTestFinished(() => cluster.close());
    await cluster.during(
      BinderClerkClient.entities(await cluster.connect(), 'clerks')
        .get('a')
        .sendTouch(),
    );
    const metrics = await cluster.during(cluster.assembled(await cluster.leader()).monitor.collectMetrics());
    expect(metrics).toMatch(/^decoraft_messages_dropped_total{.*command="binders.touch".*} 1$/m);
  });

  it('differs from a message whose command calls a missing entity, which fills the quota at once', () => {
    expect(sendAs(createLog(), 'ada', 'sendPerform', 20)).toEqual([undefined, 'Overloaded']);
  });
});
