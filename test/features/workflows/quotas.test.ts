import type { LoggedPrincipal, StoredQuotas } from 'decoraft/internal/base';
import { Workflows } from 'decoraft/internal/features/workflows';
import { machineId, type RunStatus } from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { DEFAULT_QUOTAS } from 'decoraft/internal/rpc/server';
import { entities } from 'decoraft/server';
import { expect, it } from 'vitest';
import { FullReplica } from '../../support/replicas.js';
import { createCall, GroupLog } from '../split/group-log.js';
import { Hall, Script } from './generated/operations.js';
import type { Instruction } from './shop.machine.js';

const SCRIPTS = machineId('scripts');
const FOREVER: Instruction = ['receive', Infinity];

const createUser = (id: string, quotas: Partial<StoredQuotas>): LoggedPrincipal => ({
  id,
  roles: [],
  quotas: { ...DEFAULT_QUOTAS, ...quotas },
});

function createGroup() {
  const replica = new FullReplica({ encode: encodeValue, decode: decodeValue });
  replica.register('scripts', entities(Script));
  replica.register('halls', entities(Hall));
  const log = new GroupLog(undefined, undefined, replica);
  return {
    log,
    call: (user: LoggedPrincipal, id: string, method: string, ...args: readonly unknown[]): void => {
      const origin = { session: log.open(user), sequence: 1, acknowledged: 0 };
      log.append({ kind: 'command', origin, calls: [createCall(method, [id, ...args], SCRIPTS)] }, user);
      replica.restore(replica.snapshot());
    },
    getStatus: (id: string): RunStatus | undefined => replica.get(Workflows).findJournal(SCRIPTS, id)?.status,
  };
}

it('a user at its quota of timers cannot start a run, but its runs continue', () => {
  const { call, getStatus } = createGroup();
  const [eve, bob] = [createUser('eve', { timers: 1 }), createUser('bob', { timers: 1 })];
  call(eve, '1', 'start', FOREVER, ['sleep', 1e6]);
  expect(() => call(eve, '2', 'start', ['sell', 'main'])).toThrow('quota of 1 timers');
  call(bob, '3', 'start', FOREVER);
  call(bob, '1', 'note', 'go');
  expect([getStatus('1'), getStatus('2')]).toMatchObject([{ step: 'sleep' }, undefined]);
  call(eve, '1', 'cancel');
  call(eve, '2', 'start', FOREVER);
});

it('a step above a quota waits in a stuck run, and throws if an operator discards it', () => {
  const { call, getStatus, log } = createGroup();
  const { messages } = log.replica;
  const workflows = log.replica.get(Workflows);
  call(createUser('eve', { entities: 1 }), '1', 'start', ['sell', 'first'], ['try', [['sell', 'second']]]);
  const listStuck = (afterMs: number) => [...workflows.listStuck(SCRIPTS, log.replica.time + afterMs)];
  expect([messages.status.waiting, listStuck(59_000), listStuck(60_000)]).toEqual([1, [], ['1']]);
  log.append({ kind: 'resolve-messages', action: 'discard', selection: { state: 'waiting' } });
  expect(getStatus('1')).toMatchObject({ result: [undefined, 'Unavailable'] });
});

it('a user at more than twice its storedBytes can cancel a run', () => {
  const { call, getStatus, log } = createGroup();
  call(createUser('eve', {}), '1', 'start', FOREVER, FOREVER);
  const eve = createUser('eve', {
    storedBytes: Math.floor(log.replica.quotas.getUsed('eve', 'storedBytes') / 2.2),
  });
  call(eve, '1', 'cancel');
  expect(getStatus('1')).toMatchObject({ state: 'cancelled' });
});

it('the signals of one user leave room in a run for those of another', () => {
  const { call } = createGroup();
  const text = 'x'.repeat(200_000);
  call(createUser('ada', {}), '1', 'start', ['sleep', 1e6]);
  expect(() => {
    for (let left = 30; left > 0; left--) call(createUser('eve', {}), '1', 'note', text);
  }).toThrow('"eve" has used its share');
  call(createUser('bob', {}), '1', 'note', text);
});
