import { machineId } from 'decoraft/internal/protocol';
import { hashSnapshot } from 'decoraft/internal/state-machine';
import { describe, expect, it } from 'vitest';
import { createReplica, Office } from './office.js';

const LARGE = 'x'.repeat(3 * 2 ** 20);
const NONE = { pending: 0, waiting: 0, failed: 0 };

function activateLate(office: Office): void {
  office.activate((name) => name === 'late');
  office.pass(500);
}

it('runs a chain of four messages at the entry of its command', () => {
  const office = new Office();
  office.call('a', 'spread', 4, 1);
  expect([office.read('a', 'countLeaves'), office.replica.nextDueMs]).toEqual([1, Infinity]);
});

describe('a full group', () => {
  it('refuses clients, and runs all that it has accepted', () => {
    const office = new Office({ messages: 8 });
    expect(office.call('a', 'spread', 1, 9)).toBe('InvalidArgument');
    office.call('a', 'spread', 3, 8);
    office.pass(100);
    expect([office.read('a', 'countLeaves'), office.status]).toEqual([512, NONE]);
  });

  it('counts bytes too', () => {
    expect(new Office({ messageBytes: 2_000 }).call('a', 'tell', 'b', 'x'.repeat(2_000))).toBe(
      'InvalidArgument',
    );
  });

  it('continues a repeating timer while clients hold all timers', () => {
    const office = new Office({ timers: 1, messages: 1 });
    office.call('desk', 'noteLater', 60_000, 'far');
    expect(office.call('desk', 'noteLater', 1, 'refused')).toBe('Overloaded');
    office.call('a', 'repeat', 3);
    office.pass(2_500);
    expect(office.read('desk')).toEqual(['3', '2', '1']);
  });
});

describe('an endless chain', () => {
  it('takes one entry per tick, and holds up no other message', () => {
    const office = new Office({ messages: 1 });
    office.call('a', 'spread', -1, 1);
    expect(office.pass(500)).toBe(10);
    office.call('b', 'tell', 'a', 'hello');
    expect(office.read('a')).toEqual(['hello']);
  });

  it('that multiplies waits at its budget, while others continue', { tags: 'slow' }, () => {
    const office = Object.assign(new Office(), { twin: undefined });
    office.call('a', 'spread', -1, 2, LARGE);
    expect(office.status).toEqual({ pending: 42, waiting: 42, failed: 0 });
    office.call('b', 'spread', 5, 2);
    expect(office.read('b', 'countLeaves')).toBe(32);
    expect(office.resolve('discard', { state: 'waiting', command: 'boxes.spread' })).toBe(42);
    expect(office.status).toEqual(NONE);
  });
});

it('a burst that is too large for the group leaves room for other senders', { tags: 'slow' }, () => {
  const office = Object.assign(new Office(), { twin: undefined });
  office.call('a', 'spread', 2, 120, LARGE.slice(0, 20_000));
  office.call('b', 'spread', 2, 2);
  expect([office.status.waiting > 0, office.read('b', 'countLeaves')]).toEqual([true, 4]);
});

describe('while a machine is not active', () => {
  it('a message that needs it waits in order, even if it catches the error', () => {
    const office = new Office();
    office.call('a', 'tell', 'b', '1', '!2', '3');
    office.call('a', 'tell', 'c', 'other');
    expect(office.pass(1_000)).toBe(1);
    expect([office.read('b'), office.read('c')]).toEqual([['1'], ['other']]);
    const { records } = office.twin!.messages.list({ state: 'waiting' });
    expect(records).toMatchObject([{ args: '"!2"', error: { code: 'NotFound' } }, { args: '"3"' }]);
    activateLate(office);
    expect([office.read('b'), office.read('late'), office.status]).toEqual([['1', '!2', '3'], ['2'], NONE]);
  });

  it('a node that starts from a snapshot finds the machine that a message waits for', () => {
    const office = new Office();
    office.call('a', 'tell', 'b', '!1');
    const restarted = createReplica(0);
    restarted.restore(office.replica.snapshot());
    expect([...restarted.machines.missedReceivers]).toEqual([machineId('late')]);
  });

  it('the next message runs when the waiting one is discarded', () => {
    const office = new Office();
    office.call('a', 'tell', 'b', '!1', '2');
    office.resolve('discard', { state: 'waiting', to: 1 });
    expect([office.read('b'), office.status]).toEqual([['2'], NONE]);
  });

  it('one receiver cannot take the room of all', () => {
    const office = new Office({ messages: 10 });
    office.call('a', 'tell', 'b', '!1', '2');
    expect(['b', 'c'].map((key) => office.call('a', 'tell', key, '3'))).toEqual(['Overloaded', undefined]);
  });

  it.each(['desk', 'a'])('the timers of %s wait in order, and can be cancelled', (box) => {
    const office = new Office();
    const timers = ['!1', '2', '3'].map((text, at) => office.call(box, 'noteLater', 100 * at, text));
    office.pass(500);
    expect([1, 1].map((at) => office.call(box, 'drop', timers[at]))).toEqual([true, false]);
    activateLate(office);
    expect(office.read(box)).toEqual(['!1', '3']);
  });

  it('a waiting timer ends with its entity', () => {
    const office = new Office();
    office.call('a', 'noteLater', 0, '!1');
    office.call('a', 'remove');
    activateLate(office);
    expect([office.read('late'), office.status]).toEqual([[], NONE]);
  });
});

it('keeps the messages and timers of an entity whose migration fails', () => {
  const office = new Office();
  office.call('b', 'note', 'stuck');
  office.call('b', 'noteLater', 100, 'timer');
  office.activate((name, version) => name === 'late' || (name === 'boxes' && version === 2));
  office.call('a', 'tell', 'b', 'message');
  office.pass(1_000);
  expect(office.status).toEqual({ pending: 2, waiting: 2, failed: 0 });
});

describe('a message or timer whose command throws', () => {
  function failThree(): Office {
    const office = new Office();
    office.call('b', 'setClosed', true);
    office.call('a', 'tell', 'b', '1', '2');
    office.call('b', 'noteLater', 0, '3');
    office.call('b', 'setClosed', false);
    return office;
  }

  it('is kept with its sender, key, arguments and error', () => {
    const error = { code: 'CommandRejected', message: 'boxes.note: closed' };
    const common = { command: 'boxes.note', key: 'b', principal: 'ada', timeMs: 1_000_000, error };
    expect(failThree().twin!.messages.list({ state: 'failed', from: 4 }).records).toEqual([
      { id: 4, kind: 'message', sender: 'boxes/a', args: '"2"', ...common },
      { id: 6, kind: 'timer', sender: 'boxes/b', args: '"3"', ...common },
    ]);
  });

  it('runs once after a retry, and never after it was discarded', () => {
    const office = failThree();
    expect(office.resolve('discard', { state: 'failed', key: 'a' })).toBe(0);
    expect(office.resolve('discard', { state: 'failed', from: 4, to: 4 })).toBe(1);
    expect([1, 2].map(() => office.resolve('retry', { state: 'failed', command: 'boxes' }))).toEqual([2, 0]);
    expect([office.read('b'), office.status]).toEqual([['1', '3'], NONE]);
  });

  it('has an error whose text replicas do not compare', async () => {
    const { replica, twin } = failThree();
    const other = Buffer.from(replica.snapshot());
    other.write('broken', other.indexOf(': closed') + 2);
    twin!.restore(other);
    expect(twin!.messages.list({ state: 'failed' }).records[0]!.error!.message).toBe('boxes.note: broken');
    expect(twin!.stateHash()).toBe(replica.stateHash());
    expect(await hashSnapshot(twin!.view().chunks())).toEqual(replica.view().hashesNow());
  });

  it('waits if there is no room for it', { tags: 'slow' }, () => {
    const office = Object.assign(new Office(), { twin: undefined });
    office.call('b', 'setClosed', true);
    for (let at = 0; at < 23; at++) office.call('a', 'tell', 'b', LARGE);
    expect(office.status).toEqual({ pending: 1, waiting: 1, failed: 22 });
    office.resolve('discard', { state: 'failed', to: 10 });
    office.pass(500);
    expect(office.status).toEqual({ ...NONE, failed: 18 });
  });
});
