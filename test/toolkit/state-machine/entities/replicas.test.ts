import type { StateMachine } from 'decoraft';
import { entities } from 'decoraft/server';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { MachineLog, Refused } from '../../../../packages/collections/test/support/machine-log.js';
import { scaled } from '../../../support/seeds.js';
import { CentAccount } from './cent-account.js';
import { Account, Room } from './generated/operations.js';

const createLog = (type: new () => StateMachine, oldType = type): MachineLog =>
  new MachineLog(
    () => entities(type),
    1,
    () => entities(oldType),
  );

// The last two sort differently by code units and by code points.
const key = fc.constantFrom('a', 'ab', 'b', '\uFEFF', '\uFFFD', '😀');
const text = fc.constantFrom('hello', 'forbidden', 'regret');
const step = fc.oneof(
  fc.tuple(fc.constant('post'), key, text),
  fc.tuple(fc.constantFrom('enter', 'forget', 'close', 'describe'), key),
  fc.tuple(fc.constant('remind'), key, fc.nat(30), fc.constant('reminder')),
  fc.tuple(fc.constant('tell'), key, fc.constant('machine'), key, text),
  fc.tuple(fc.constantFrom('pass', 'end', 'join')),
);

it(
  'replicas agree, whichever entities sleep, and open snapshots do not change',
  { tags: 'sampled' },
  async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
        const log = createLog(Room);
        let session = log.open();
        for (const [name, ...args] of steps) {
          try {
            if (name === 'pass') log.pass(10);
            else if (name === 'join') log.join();
            else if (name === 'describe') log.query(name, ...args);
            else if (name !== 'end') log.command(session, name, ...args);
            else {
              log.end(session);
              session = log.open();
            }
          } catch (thrown) {
            if (!(thrown instanceof Refused && thrown.code === 'CommandRejected')) throw thrown;
          }
        }
        log.takeNotifications();
        log.assertAgreement();
      }),
      { numRuns: scaled(60) },
    );
  },
);

it('an entry pauses between the timers of entities, and between those that an ended session has entered', () => {
  const log = createLog(Room);
  const session = log.open();
  for (const room of 'abc') {
    log.command(session, 'enter', room);
    log.command(session, 'remind', room, 10, 'reminder');
  }
  log.pass(10);
  expect(log.pauses).toBe(3);
  log.end(session);
  expect(log.pauses).toBe(6);
  expect(log.query('list', 'c')).toEqual(['reminder', 'left']);
});

describe('a new version', () => {
  function fill(count: number): MachineLog {
    const log = createLog(CentAccount, Account);
    const session = log.open();
    for (let at = 0; at < count; at++) log.command(session, 'deposit', `${at}`, at);
    return log;
  }

  it('migrates an entity before its next use, and the others in steps', { tags: 'slow' }, () => {
    const log = fill(250);
    log.activate();
    log.join();
    expect(log.query('getBalance', '99')).toBe(199);
    log.assertAgreement();
    let steps = 0;
    for (; log.nextDueMs < Infinity; steps++) log.pass(100);
    expect(steps).toBe(13);
    log.join();
    log.assertAgreement();
    expect(log.query('getBalance', '7')).toBe(107);
  });

  it('pauses a step between entities', () => {
    const log = fill(30);
    log.activate();
    const before = log.pauses;
    log.pass(1);
    expect(log.pauses - before).toBe(20);
    log.assertAgreement();
  });

  it('adds no step to the entries of commands, which would pile up under load', () => {
    const log = fill(30);
    log.activate();
    log.wait(20);
    log.command(log.open(), 'deposit', '7', 1);
    expect(log.nextDueMs).toBe(0);
  });

  it('switches without a step for each awake entity, which migrates at its next use', () => {
    const log = fill(30);
    // The second replica has a cache of one entity; the third has 21 awake.
    log.join();
    const session = log.open();
    for (let at = 0; at < 21; at++) log.command(session, 'deposit', `${at}`, 1);
    log.activate();
    expect(log.pauses).toBe(0);
    expect(log.query('getBalance', '7')).toBe(108);
    log.assertAgreement();
  });

  it('reports an entity that it cannot migrate, and serves the others', () => {
    const log = fill(2);
    log.command(log.open(), 'deposit', 'unlucky', -87);
    log.activate();
    expect(() => log.pass(1)).toThrow('unlucky is unlucky');
    expect(() => log.query('getBalance', 'unlucky')).toThrow('unlucky is unlucky');
    expect(log.query('getBalance', '1')).toBe(101);
    log.assertAgreement();
  });
});
