import { beforeEach, describe, expect, it } from 'vitest';
import { ActiveReplica } from '../../../../../test/support/active-replica.js';
import {
  encodeProposal,
  type Outcome,
  type Proposal,
  type SessionId,
  encodeTimestampedProposal,
  type SubscriptionId,
} from '../../../src/toolkit/protocol/index.js';
import {
  type Applied,
  cmd,
  defineOperations,
  event,
  qry,
  type Replica,
  StateMachine,
  sub,
} from '../../../src/toolkit/state-machine/index.js';
import { call, jsonCodec, createTable } from './fixtures.js';

class Notes extends StateMachine {
  private readonly notes: string[] = [];

  @sub onNote = event<(topic: string) => string>();

  @cmd add(topic: string, note: string): number {
    this.notes.push(note);
    this.onNote(topic).notify(note);
    return this.notes.length;
  }

  @cmd fail(message: string): never {
    this.notes.push('before the failure');
    this.onNote('news').notify('never delivered');
    throw Object.assign(new Error(message), { code: 'Full', data: { limit: 3 } });
  }

  @cmd failOddly(): never {
    throw Object.assign(new Error('odd'), { data: () => 1 });
  }

  @cmd promise(): unknown {
    return Promise.resolve(1);
  }

  @cmd unsendable(): unknown {
    return 10n;
  }

  @cmd look(): unknown {
    const { index, random, session, term, time } = this.context;
    return { index, term, time, session, random: [random(), random()] };
  }

  @qry all(): readonly string[] {
    return this.notes;
  }

  @qry cheat(): void {
    this.onNote('news').notify('from a query');
  }

  @qry now(): unknown {
    return this.context.time;
  }
}
defineOperations(
  Notes,
  createTable('Notes', {
    onNote: ['sub', { kind: 'string' }],
    add: ['cmd', { kind: 'string' }, { kind: 'string' }],
    fail: ['cmd', { kind: 'string' }],
    failOddly: ['cmd'],
    promise: ['cmd'],
    unsendable: ['cmd'],
    look: ['cmd'],
    all: ['qry'],
    cheat: ['qry'],
    now: ['qry'],
  }),
);

/** A log whose entries are applied immediately. */
class AppliedLog {
  readonly replica = new ActiveReplica(jsonCodec);
  readonly entries: Uint8Array[] = [];
  #time = 1_000;

  constructor() {
    this.replica.register('notes', new Notes());
  }

  append(proposal: Proposal, time = (this.#time += 10)): Applied {
    return this.appendBytes(encodeTimestampedProposal(time, encodeProposal(proposal)));
  }

  appendBytes(data: Uint8Array): Applied {
    this.entries.push(data);
    return this.replica.apply({ index: this.entries.length, term: 3, data });
  }

  open(): SessionId {
    return this.append({ kind: 'open-session', timeoutMs: 5_000 }).index as SessionId;
  }

  command(session: SessionId, sequence: number, operation: string, ...args: unknown[]): Applied {
    const origin = { session, sequence, acknowledged: 0 };
    return this.append({ kind: 'command', origin, calls: [call('notes', operation, ...args)] });
  }

  subscribe(session: SessionId, sequence: number, topic: unknown): Applied {
    const origin = { session, sequence, acknowledged: 0 };
    return this.append({ kind: 'subscribe', origin, ...call('notes', 'onNote', topic) });
  }

  query(operation: string): Outcome {
    return this.replica.query(call('notes', operation));
  }

  getPending(subscription: SubscriptionId): readonly unknown[] {
    const pending = this.replica.subscriptions.get(subscription)?.pending ?? [];
    return pending.map(({ position, value }) => [position.index, position.ordinal, jsonCodec.decode(value)]);
  }
}

const getValue = (outcome: Outcome): unknown =>
  outcome.kind === 'value' ? jsonCodec.decode(outcome.value) : `${outcome.code}: ${outcome.message}`;

let log: AppliedLog;
let session: SessionId;

beforeEach(() => {
  log = new AppliedLog();
  session = log.open();
});

describe('a command', () => {
  it('runs once per sequence number and always returns the same reply', () => {
    const first = log.command(session, 1, 'add', 'news', 'a');
    const again = log.command(session, 1, 'add', 'news', 'a');
    expect(getValue(first.outcome)).toBe(1);
    expect({ ...again, notices: [] }).toEqual({ ...first, notices: [] });
    expect(getValue(log.query('all'))).toEqual(['a']);
  });

  it('is forgotten once its reply was acknowledged, and never runs again', () => {
    log.command(session, 1, 'add', 'news', 'a');
    const origin = { session, sequence: 2, acknowledged: 1 };
    log.append({ kind: 'command', origin, calls: [call('notes', 'add', 'news', 'b')] });
    expect(log.replica.sessions.get(session)?.replies.has(1)).toBe(false);
    expect(getValue(log.command(session, 1, 'add', 'news', 'a').outcome)).toContain('already acknowledged');
    expect(getValue(log.query('all'))).toEqual(['a', 'b']);
  });

  it('of an ended session is rejected and does not run', () => {
    log.append({ kind: 'close-session', session });
    expect(getValue(log.command(session, 1, 'add', 'news', 'a').outcome)).toContain('SessionExpired');
    expect(getValue(log.query('all'))).toEqual([]);
  });

  it('that throws returns message, code and data; its events and state changes are dropped', () => {
    const id = log.subscribe(session, 1, 'news').index as SubscriptionId;
    const { outcome } = log.command(session, 2, 'fail', 'no room');
    expect(getValue(outcome)).toBe('CommandRejected: notes.fail: no room');
    expect(outcome.kind === 'error' && jsonCodec.decode(outcome.data)).toEqual({
      message: 'no room',
      isFromApplication: true,
      code: 'Full',
      data: { limit: 3 },
    });
    expect(log.getPending(id)).toEqual([]);
    expect(getValue(log.query('all'))).toEqual([]);
  });

  it.each([
    ['failOddly', 'CommandRejected: notes.failOddly: odd'],
    ['promise', 'must be synchronous'],
    ['unsendable', 'Internal'],
  ])('%s cannot stop a replica', (operation, message) => {
    expect(getValue(log.command(session, 1, operation).outcome)).toContain(message);
    expect(getValue(log.command(session, 2, 'add', 'news', 'a').outcome)).toBe(1);
  });

  it('has its own position, time and randomness', () => {
    const index = log.entries.length + 1;
    const seen = getValue(log.command(session, 1, 'look').outcome) as Record<string, unknown>;
    expect(seen).toMatchObject({ index, term: 3, session });
    const other = getValue(log.command(session, 2, 'look').outcome) as Record<string, unknown>;
    expect(other['random']).not.toEqual(seen['random']);
  });

  it('never sees time go back', () => {
    const at = (sequence: number, time: number): unknown => {
      const origin = { session, sequence, acknowledged: 0 };
      const applied = log.append({ kind: 'command', origin, calls: [call('notes', 'look')] }, time);
      return (getValue(applied.outcome) as { time: number }).time;
    };
    expect([at(1, 5_000), at(2, 4_000), at(3, 6_000)]).toEqual([5_000, 5_000, 6_000]);
  });
});

describe('an invalid call cannot stop a replica', () => {
  it.each<[string, Proposal, string]>([
    [
      'an unknown machine',
      {
        kind: 'command',
        origin: { session: 1 as SessionId, sequence: 1, acknowledged: 0 },
        calls: [call('nobody', 'add')],
      },
      'NotFound',
    ],
    [
      'an unknown method',
      {
        kind: 'command',
        origin: { session: 1 as SessionId, sequence: 1, acknowledged: 0 },
        calls: [call('notes', 'drop')],
      },
      'Unimplemented',
    ],
    [
      'a query as a command',
      {
        kind: 'command',
        origin: { session: 1 as SessionId, sequence: 1, acknowledged: 0 },
        calls: [call('notes', 'all')],
      },
      'Unimplemented',
    ],
    [
      'a mistyped argument',
      {
        kind: 'command',
        origin: { session: 1 as SessionId, sequence: 1, acknowledged: 0 },
        calls: [call('notes', 'add', 1, 2)],
      },
      'InvalidArgument',
    ],
  ])('%s returns an error', (_, proposal, code) => {
    expect(getValue(log.append(proposal).outcome)).toContain(code);
    expect(() => log.replica.checker.checkProposal(proposal)).toThrow(code);
  });

  it.each([
    [
      'arguments that do not decode',
      encodeTimestampedProposal(
        1,
        encodeProposal({
          kind: 'command',
          origin: { session: 1 as SessionId, sequence: 1, acknowledged: 0 },
          calls: [{ ...call('notes', 'add'), args: Uint8Array.of(0xff) }],
        }),
      ),
    ],
  ])('%s returns an error', (_, data) => {
    expect(log.appendBytes(data).outcome.kind).toBe('error');
    expect(getValue(log.command(log.open(), 1, 'add', 'news', 'a').outcome)).toBe(1);
  });
});

describe('an entry of a newer release stops a replica, which would otherwise skip it', () => {
  it.each([
    ['a new format', Uint8Array.of(200, 0, 0)],
    ['a new kind', encodeTimestampedProposal(9_000, Uint8Array.of(200))],
    [
      'a new field',
      encodeTimestampedProposal(9_000, Uint8Array.of(...encodeProposal({ kind: 'advance-time' }), 1)),
    ],
  ])('%s', (_, data) => {
    const before = log.replica.stateHash();
    expect(() => log.appendBytes(data)).toThrow('SchemaMismatch: cannot read log entry 2');
    expect(log.replica.stateHash()).toBe(before);
  });
});

describe('events', () => {
  it('reach subscriptions with equal parameters, each with a position', () => {
    const news = log.subscribe(session, 1, 'news').index as SubscriptionId;
    const sport = log.subscribe(session, 2, 'sport').index as SubscriptionId;
    const { index, notices } = log.command(session, 3, 'add', 'news', 'a');
    expect(log.getPending(news)).toEqual([[index, 0, 'a']]);
    expect(log.getPending(sport)).toEqual([]);
    const { key } = log.replica.subscriptions.get(news)!;
    expect(notices).toEqual([{ kind: 'events', key }]);
  });

  it('are kept until they are acknowledged', () => {
    const id = log.subscribe(session, 1, 'news').index as SubscriptionId;
    const first = log.command(session, 2, 'add', 'news', 'a');
    log.command(session, 3, 'add', 'news', 'b');
    const position = { index: first.index, ordinal: 0 };
    log.append({ kind: 'events-seen', places: [{ subscriptions: [id], position }] });
    expect(log.getPending(id).map((pending) => (pending as unknown[])[2])).toEqual(['b']);
  });

  it('are dropped with the subscription or its session', () => {
    const origin = { session, sequence: 2, acknowledged: 0 };
    const one = log.subscribe(session, 1, 'news').index as SubscriptionId;
    const over = { kind: 'subscription-over', session, subscription: one };
    expect(log.append({ kind: 'unsubscribe', origin, subscription: one }).notices).toEqual([over]);
    expect(log.replica.subscriptions.get(one)).toBeUndefined();
    const two = log.subscribe(session, 3, 'news').index as SubscriptionId;
    const ended = log.append({ kind: 'expire-sessions', sessions: [session] });
    expect(ended.notices).toEqual([{ kind: 'session-over', session }]);
    expect(log.replica.subscriptions.get(two)).toBeUndefined();
    const other = log.open();
    expect(log.command(other, 1, 'add', 'news', 'a').notices).toBeUndefined();
  });

  it('cannot be removed by another session', () => {
    const id = log.subscribe(session, 1, 'news').index as SubscriptionId;
    const other = { session: log.open(), sequence: 1, acknowledged: 0 };
    expect(log.append({ kind: 'unsubscribe', origin: other, subscription: id }).notices).toBeUndefined();
    expect(log.replica.subscriptions.get(id)?.session).toBe(session);
  });

  it('above the limit of a subscription end it, with a reason', { tags: 'slow' }, () => {
    const id = log.subscribe(session, 1, 'news').index as SubscriptionId;
    const large = 'x'.repeat(17 * 1024 * 1024);
    for (let sequence = 2; sequence < 6; sequence++) log.command(session, sequence, 'add', 'news', large);
    expect(log.replica.subscriptions.get(id)).toBeUndefined();
    expect(log.replica.subscriptions.ended(id)?.error.code).toBe('SubscriptionOverflow');
  });

  it('cannot be notified by a query', () => {
    expect(getValue(log.query('cheat'))).toContain('only a command may notify this.onNote');
  });
});

describe('the same log', () => {
  it('produces the same replies and pending events on every replica', () => {
    log.subscribe(session, 1, 'news');
    log.command(session, 2, 'add', 'news', 'a');
    log.command(session, 3, 'fail', 'x');
    log.command(session, 4, 'look');
    const replies = (of: Replica): unknown => [...of.sessions.get(session)!.replies];
    const twin = new ActiveReplica(jsonCodec);
    twin.register('notes', new Notes());
    for (const [at, data] of log.entries.entries()) twin.apply({ index: at + 1, term: 3, data });
    expect(replies(twin)).toEqual(replies(log.replica));
    expect(twin.subscriptions.snapshot()).toEqual(log.replica.subscriptions.snapshot());
  });

  it('is applied without gaps or repetitions', () => {
    const entry = { index: 1, term: 1, data: new Uint8Array(0) };
    expect(() => log.replica.apply(entry)).toThrow('cannot be applied after');
  });

  it('context does not exist outside of a command', () => {
    expect(getValue(log.query('now'))).toContain('only available while a command runs');
  });
});
