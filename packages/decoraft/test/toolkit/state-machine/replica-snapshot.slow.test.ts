import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ActiveReplica } from '../../../../../test/support/active-replica.js';
import { scaled } from '../../../../../test/support/seeds.js';
import { DecoraftError, SequenceMap } from '../../../src/toolkit/base/index.js';
import {
  encodeProposal,
  encodeTimestampedProposal,
  type MachineId,
  machineId,
  type Proposal,
  type SessionId,
  type SubscriptionId,
} from '../../../src/toolkit/protocol/index.js';
import type { Replica } from '../../../src/toolkit/state-machine/index.js';
import type { Session } from '../../../src/toolkit/state-machine/sessions/sessions.js';
import type { TopicSnapshot } from '../../../src/toolkit/state-machine/events/topic.js';
import { call, encodeImage, jsonCodec } from './fixtures.js';
import { applyTo, createReplica, history, Ledger, Shelf, visible } from './ledger.js';

const session = 1 as SessionId;
const noSubscriptions = { topics: [], ended: [] };
const origin = (sequence: number, acknowledged = 0) => ({ session, sequence, acknowledged });
const open: Proposal = { kind: 'open-session', timeoutMs: 5_000 };
const subscribe = (sequence: number, owner: string): Proposal => ({
  kind: 'subscribe',
  origin: origin(sequence),
  ...call('ledger', 'onPaid', owner),
});
const pay = (sequence: number, amount: number, acknowledged = 0): Proposal => ({
  kind: 'command',
  origin: origin(sequence, acknowledged),
  calls: [call('ledger', 'pay', 'ann', amount)],
});

/** A session with cached replies for these sequence numbers. */
function replied(...sequences: readonly number[]): Session {
  const outcome = { kind: 'value', value: new Uint8Array(0) } as const;
  const replies = new SequenceMap(sequences.map((sequence) => [sequence, { index: 0, term: 0, outcome }]));
  return {
    id: session,
    timeoutMs: 0,
    acknowledged: 0,
    releasedBy: 0,
    lastApplied: 0,
    replies,
    replyBytes: 0,
  };
}

function buildReplica(log: readonly Proposal[]): Replica {
  const replica = createReplica();
  for (const at of log.keys()) applyTo(replica, log, at);
  return replica;
}

function restored(image: Uint8Array, into = createReplica()): Replica {
  into.restore(image);
  return into;
}

describe('a replica restored at any point of any history', () => {
  it(
    'equals a replica that was never restored: replies, sessions, events, bytes and hashes',
    { tags: 'sampled' },
    async () => {
      await fc.assert(
        fc.property(history, fc.nat(), fc.boolean(), (log, seed, again) => {
          const naive = createReplica();
          let twin = createReplica();
          const places = new Set([seed % log.length, ...(again ? [(seed >> 8) % log.length] : [])]);
          for (const at of log.keys()) {
            if (places.has(at)) twin = restored(naive.snapshot());
            expect(applyTo(twin, log, at)).toEqual(applyTo(naive, log, at));
            expect(twin.stateHash()).toBe(naive.stateHash());
          }
          expect(visible(twin)).toEqual(visible(naive));
          expect(twin.snapshot()).toEqual(naive.snapshot());
        }),
        { numRuns: scaled(400) },
      );
    },
  );

  it('replaces whatever it held before, in place', { tags: 'sampled' }, async () => {
    await fc.assert(
      fc.property(history, history, (log, longer) => {
        const naive = buildReplica([...log, ...longer]);
        const used = buildReplica(log);
        used.restore(naive.snapshot());
        expect(visible(used)).toEqual(visible(naive));
        expect(used.snapshot()).toEqual(naive.snapshot());
      }),
      { numRuns: scaled(200) },
    );
  });
});

describe('a snapshot', () => {
  it('is not retained: its bytes may be reused', () => {
    const log = [open, subscribe(1, 'ann'), pay(2, 5), pay(3, 7)];
    const source = buildReplica(log);
    const replica = createReplica();
    const image = source.snapshot().slice();
    replica.restore(image);
    image.fill(0xff);
    expect(replica.snapshot()).toEqual(source.snapshot());
  });

  it('has a valid time, whatever an entry contained', () => {
    const replica = buildReplica([open]);
    for (const [at, time] of [NaN, Infinity, -Infinity].entries()) {
      replica.apply({
        index: 2 + at,
        term: 1,
        data: encodeTimestampedProposal(time, encodeProposal(pay(1, 5))),
      });
    }
    expect(replica.time).toBe(1_000);
    expect(restored(replica.snapshot()).time).toBe(1_000);
  });
});

describe('exactly once, across a restore (C32)', () => {
  it('a retry gets the first reply and has no second effect', () => {
    const log = [open, pay(1, 5), pay(2, 7)];
    const replica = restored(buildReplica(log).snapshot());
    const again = applyTo(replica, [...log, pay(2, 7)], 3);
    expect([again.index, again.outcome]).toEqual([3, { kind: 'value', value: jsonCodec.encode(12) }]);
    const next = applyTo(replica, [...log, pay(2, 7), pay(3, 1)], 4);
    expect(next.outcome).toEqual({ kind: 'value', value: jsonCodec.encode(13) });
  });

  it('acknowledged commands stay forgotten and never run again', () => {
    const log = [open, pay(1, 5), pay(2, 7, 1), pay(1, 5)];
    const replica = restored(buildReplica(log.slice(0, 3)).snapshot());
    expect(applyTo(replica, log, 3).outcome).toMatchObject({ kind: 'error', code: 'InvalidArgument' });
  });

  it('a session that has ended stays ended', () => {
    const log: readonly Proposal[] = [open, pay(1, 5), { kind: 'close-session', session }, pay(1, 5)];
    const replica = restored(buildReplica(log.slice(0, 3)).snapshot());
    expect(applyTo(replica, log, 3).outcome).toMatchObject({ code: 'SessionExpired' });
  });
});

describe('events, across a restore', () => {
  const log = [open, subscribe(1, 'ann'), subscribe(2, 'ann'), pay(3, 5), pay(4, 7)];
  const [one, two] = [2 as SubscriptionId, 3 as SubscriptionId];

  it('unacknowledged events are still pending and can be acknowledged', () => {
    const replica = restored(buildReplica(log).snapshot());
    const pending = replica.subscriptions.get(one)?.pending ?? [];
    expect(pending.map(({ position, value }) => ({ position, value }))).toEqual([
      { position: { index: 4, ordinal: 0 }, value: jsonCodec.encode(5) },
      { position: { index: 5, ordinal: 0 }, value: jsonCodec.encode(7) },
    ]);
    const places = [{ subscriptions: [one], position: { index: 4, ordinal: 0 } }];
    applyTo(replica, [...log, { kind: 'events-seen', places }], 5);
    expect(replica.subscriptions.get(one)?.pending).toHaveLength(1);
    expect(replica.subscriptions.get(one)?.pendingBytes).toBe(1);
    expect(replica.subscriptions.get(two)?.pending).toHaveLength(2);
  });

  it('an event is stored once, however many subscriptions await it', () => {
    const many = Array.from({ length: 50 }, (_, at) => subscribe(at + 1, 'ann'));
    const image = buildReplica([open, ...many, pay(51, 5)]).snapshot();
    const replica = restored(image);
    const events = [...replica.subscriptions.all()].map(({ pending }) => pending[0]);
    expect(new Set(events).size).toBe(1);
  });

  it('a subscription that has overflowed still reports its reason', () => {
    const source = buildReplica(log);
    const { key } = source.subscriptions.get(one)!;
    source.subscriptions.publish(key, { index: 5, ordinal: 1 }, new Uint8Array(64 * 1024 * 1024));
    const ended = restored(source.snapshot()).subscriptions.ended(one);
    expect(ended).toEqual(source.subscriptions.ended(one));
    expect(ended?.error.message).toContain('SubscriptionOverflow: subscription 2 exceeded the limit');
  });
});

describe('machines, across a restore', () => {
  const log = [
    open,
    pay(1, 5),
    { kind: 'command', origin: origin(2), calls: [call('shelf', 'put', 'cup')] } as Proposal,
  ];

  it('a snapshot with a machine that is not registered is refused', () => {
    const bare = new ActiveReplica(jsonCodec);
    expect(() => bare.restore(buildReplica(log).snapshot())).toThrow('this build does not register it');
    expect(bare.appliedIndex).toBe(0);
  });

  it('a machine missing from the snapshot is reset', () => {
    const source = new ActiveReplica(jsonCodec);
    for (const index of [1, 2, 3, 4]) source.skip(index);
    const used = buildReplica(log);
    used.restore(source.snapshot());
    Array.from(used.upgrades.activate({ ...used.upgrades.createFirstProposal(), onlyFirst: false }, 4, 0));
    const fresh = createReplica();
    for (const index of [1, 2, 3, 4]) fresh.skip(index);
    expect(used.snapshot()).toEqual(fresh.snapshot());
  });

  it('the order of registration does not matter', () => {
    const other = new ActiveReplica(jsonCodec);
    other.register('shelf', new Shelf());
    other.register('ledger', new Ledger());
    expect(other.stateHash()).toBe(createReplica().stateHash());
  });
});

describe('the hash of a state', () => {
  it('has 128 bits in hexadecimal digits and changes with every entry', () => {
    const replica = createReplica();
    const log = [open, pay(1, 5), pay(1, 5), pay(2, 5)];
    const hashes = log.map((_, at) => {
      applyTo(replica, log, at);
      return replica.stateHash();
    });
    expect(new Set(hashes).size).toBe(4);
    for (const hash of hashes) expect(hash).toMatch(/^[0-9a-f]{32}$/);
  });

  it('reveals a state change made outside of commands', () => {
    const ledger = new Ledger();
    const replica = new ActiveReplica(jsonCodec);
    replica.register('ledger', ledger);
    const before = replica.stateHash();
    ledger.digest[3] = 1;
    expect(replica.stateHash()).not.toBe(before);
  });
});

describe('an invalid snapshot is rejected and changes nothing', () => {
  const log = [open, subscribe(1, 'ann'), subscribe(2, 'anyone'), pay(3, 5), pay(4, 7)];
  const image = buildReplica(log).snapshot();
  const held = buildReplica([open, pay(1, 1)]);
  const before = held.snapshot().slice();

  function restoreError(bytes: Uint8Array): DecoraftError | undefined {
    try {
      createReplica().restore(bytes);
      return undefined;
    } catch (thrown) {
      expect(thrown).toBeInstanceOf(DecoraftError);
      return thrown as DecoraftError;
    }
  }

  it('every prefix', () => {
    for (let length = 0; length < image.length; length++) {
      expect(() => held.restore(image.subarray(0, length))).toThrow('Corrupted');
    }
    expect(held.snapshot()).toEqual(before);
  });

  it(
    'flipped bits are rejected or harmless: accepted state can be encoded again and continues',
    { tags: 'sampled' },
    async () => {
      await fc.assert(
        fc.property(fc.array(fc.nat(image.length * 8 - 1), { minLength: 1, maxLength: 3 }), (flips) => {
          const bytes = image.slice();
          for (const flip of flips) bytes[flip >> 3] = (bytes[flip >> 3] ?? 0) ^ (1 << (flip & 7));
          const replica = createReplica();
          try {
            replica.restore(bytes);
          } catch (thrown) {
            expect(thrown).toBeInstanceOf(DecoraftError);
            expect((thrown as DecoraftError).code).toMatch(/Corrupted|Internal|SchemaMismatch|Unimplemented/);
            return;
          }
          expect(restored(replica.snapshot()).snapshot()).toEqual(replica.snapshot());
          const data = encodeTimestampedProposal(1, encodeProposal({ kind: 'advance-time' }));
          expect(replica.apply({ index: replica.appliedIndex + 1, term: 9, data }).outcome.kind).toBe(
            'value',
          );
        }),
        { numRuns: scaled(3_000) },
      );
    },
  );

  it.each([1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 13])('format %i', (format) => {
    expect(() => held.restore(image.with(0, format))).toThrow(`(snapshot format ${format})`);
    expect(held.snapshot()).toEqual(before);
  });

  it('extra, missing and misplaced bytes', () => {
    expect(restoreError(Uint8Array.of(...image, 0))?.message).toContain('1 extra bytes after the end');
    expect(restoreError(image.subarray(0, -3))?.message).toContain('bytes are missing');
    const states = [7, 7].map((id) => ({ machine: id as MachineId, state: Uint8Array.of(0) }));
    const empty = { index: 5, time: 1, sessions: [], subscriptions: noSubscriptions };
    expect(restoreError(encodeImage({ ...empty, states }))?.message).toContain('machine 7 is out of order');
    const endless = encodeImage({ ...empty, states: [] });
    expect(restoreError(endless.with(endless.length - 5, 9))?.message).toContain('unexpected byte 9');
  });

  it('a snapshot older than the applied state', () => {
    const replica = buildReplica(log);
    const young = replica.snapshot().slice();
    expect(() => replica.restore(buildReplica([open]).snapshot())).toThrow('InvalidArgument');
    expect(replica.snapshot()).toEqual(young);
  });

  it('a broken state of a machine, by its name', () => {
    const states = [{ machine: machineId('ledger'), state: Uint8Array.of(99) }];
    const broken = encodeImage({ index: 2, activated: held.machines.activations.all, states });
    expect(() => held.restore(broken)).toThrow('the state of machine ledger: unknown value tag 99');
    expect(held.snapshot()).toEqual(before);
  });

  it('a state without a version, and a section that no feature owns', () => {
    const states = [{ machine: 7 as MachineId, state: Uint8Array.of(0) }];
    expect(() => held.restore(encodeImage({ index: 2, states }))).toThrow('no version of machine 7');
    const sections = new Map([['workflows', Uint8Array.of(1)]]);
    expect(() => held.restore(encodeImage({ index: 2, states: [], sections }))).toThrow(
      'unknown section "workflows"',
    );
    expect(held.snapshot()).toEqual(before);
  });

  it('a missing event, a missing session, a duplicate ID', () => {
    const event = { position: { index: 9, ordinal: 0 }, value: new Uint8Array(0) };
    const one = { id: 1 as SubscriptionId, session, seen: 0 };
    const topic = { key: '1/2/', events: [], subscriptions: [one] };
    const empty = { index: 5, time: 1, sessions: [], subscriptions: noSubscriptions, states: [] };
    const owner = { ...replied(), timeoutMs: 1 };
    const sessions = [owner];
    const topicsError = (...topics: readonly TopicSnapshot[]): string | undefined =>
      restoreError(encodeImage({ ...empty, sessions, subscriptions: { topics, ended: [] } }))?.message;
    expect(restoreError(encodeImage(empty))).toBeUndefined();
    expect(topicsError(topic)).toBeUndefined();
    expect(restoreError(encodeImage({ ...empty, sessions: [owner, owner] }))?.message).toContain(
      'ID 1 is out of order',
    );
    expect(topicsError({ ...topic, events: [event] })).toContain('is newer than the snapshot');
    const orphan = encodeImage({ ...empty, subscriptions: { topics: [topic], ended: [] } });
    expect(restoreError(orphan)?.message).toContain('the missing session 1');
    expect(topicsError({ ...topic, key: 'x' })).toContain('the key of a subscription is invalid');
    expect(topicsError({ ...topic, subscriptions: [] })).toContain('has no subscriptions');
    expect(topicsError({ ...topic, subscriptions: [{ ...one, seen: 1 }] })).toContain(
      'has seen 1 of 0 events',
    );
    expect(topicsError(topic, { ...topic, key: '1/3/' })).toContain('subscription 1 is duplicated');
    expect(topicsError(topic, topic)).toContain('duplicated');
    const now = { ...event, position: { index: 5, ordinal: 0 } };
    expect(topicsError({ ...topic, events: [now, now] })).toContain('event 5.0 comes after 5.0');
    expect(restoreError(encodeImage({ ...empty, time: NaN }))?.message).toContain('invalid time NaN');
    expect(restoreError(encodeImage({ ...empty, index: 0, sessions }))?.message).toContain('or above 0');
    const doubled = encodeImage({ ...empty, sessions: [replied(1, 2)] });
    const last = doubled.lastIndexOf(2);
    expect(restoreError(doubled)).toBeUndefined();
    expect(restoreError(doubled.with(last, 1))?.message).toContain('two replies to one request');
  });
});
