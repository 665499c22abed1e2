import { expect, it } from 'vitest';
import { ActiveReplica } from '../../../../../test/support/active-replica.js';
import {
  encodeProposal,
  encodeTimestampedProposal,
  type Proposal,
  type SessionId,
} from '../../../src/toolkit/protocol/index.js';
import { cmd, defineOperations, StateMachine } from '../../../src/toolkit/state-machine/index.js';
import { call, createTable, jsonCodec } from './fixtures.js';

class Dice extends StateMachine {
  readonly rolls: { id: string; value: number }[] = [];

  @cmd roll(): number {
    const { index, ordinal, random } = this.context;
    return this.rolls.push({ id: `${index}.${ordinal}`, value: random() });
  }

  @cmd rollSoon(): void {
    this.schedule(0, 'roll');
  }
}
defineOperations(Dice, createTable('Dice', { roll: ['cmd'], rollSoon: ['cmd'] }));

const toEntry = (index: number, proposal: Proposal) => ({
  index,
  term: 1,
  data: encodeTimestampedProposal(1_000, encodeProposal(proposal)),
});

/** Three commands, numbered from `sequence`. */
const createBatch = (index: number, sequence: number, name = 'roll') =>
  toEntry(index, {
    kind: 'command',
    origin: { session: 1 as SessionId, sequence, acknowledged: 0 },
    calls: [1, 2, 3].map(() => call('dice', name)),
  });

function start() {
  const dice = new Dice();
  const replica = new ActiveReplica(jsonCodec);
  replica.register('dice', dice);
  replica.apply(toEntry(1, { kind: 'open-session', timeoutMs: 5_000 }));
  return { dice, replica };
}

it('each command of a batch has its own ordinal and random numbers', () => {
  const { dice, replica } = start();
  replica.apply(createBatch(2, 1));
  expect(dice.rolls.map(({ id }) => id)).toEqual(['2.0', '2.1', '2.2']);
  expect(new Set(dice.rolls.map(({ value }) => value)).size).toBe(3);
});

it('a batch that overlaps an earlier one runs only its new commands', () => {
  const { dice, replica } = start();
  replica.apply(createBatch(2, 1));
  expect(replica.apply(createBatch(3, 2)).replies?.map(({ index }) => index)).toEqual([2, 2, 3]);
  expect(dice.rolls).toHaveLength(4);
});

it('a paused batch is visible but not applied, and a snapshot contains all of it', () => {
  const [whole, paused] = [start().replica, start().replica];
  const entry = createBatch(2, 1);
  const expected = whole.apply(entry);
  expect(paused.apply(entry, () => true)).toBeUndefined();
  expect([paused.appliedIndex, paused.visibleIndex]).toEqual([1, 2]);
  expect(paused.snapshot()).toEqual(whole.snapshot());
  expect(paused.apply(entry, () => true)).toEqual(expected);
  expect(paused.stateHash()).toBe(whole.stateHash());
});

it.each<Proposal>([
  { kind: 'advance-time' },
  { kind: 'state-check', nodes: ['a'], learners: [] },
  { kind: 'close-session', session: 1 as SessionId },
])('an entry of the kind $kind pauses between timers, and a snapshot contains all of it', (proposal) => {
  const [whole, { dice, replica }] = [start().replica, start()];
  for (const each of [whole, replica]) each.apply(createBatch(2, 1, 'rollSoon'));
  const entry = toEntry(3, proposal);
  const expected = whole.apply(entry);
  expect(replica.apply(entry, () => true)).toBeUndefined();
  expect([replica.appliedIndex, replica.visibleIndex, dice.rolls.length]).toEqual([2, 3, 1]);
  expect(replica.snapshot()).toEqual(whole.snapshot());
  expect(replica.apply(entry, () => true)).toEqual(expected);
  expect(replica.checks.takeView(3)?.index).toBe(whole.checks.takeView(3)?.index);
});
