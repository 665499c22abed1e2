import * as fc from 'fast-check';
import { ActiveReplica } from '../../../../../test/support/active-replica.js';
import {
  encodeProposal,
  machineId,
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
  type ReplicaOptions,
  StateMachine,
  sub,
  type Subscription,
} from '../../../src/toolkit/state-machine/index.js';
import { call, jsonCodec, createTable } from './fixtures.js';

interface Account {
  readonly owner: string;
  balance: number;
  readonly friends: Set<Account>;
}

/** A machine with a field of every kind, objects that refer to each other, and optional fields. */
export class Ledger extends StateMachine {
  readonly accounts = new Map<string, Account>();
  readonly history: unknown[] = [];
  total = 0n;
  digest = new Uint8Array(4);
  last: Date | undefined;
  note?: string;

  @sub onPaid = event<(owner: string) => number>();

  @cmd pay(owner: string, amount: number): number {
    const account = this.#account(owner);
    account.balance += amount;
    this.total += BigInt(amount);
    this.digest = this.digest.map((byte, at) => (at === (amount & 3) ? byte + amount : byte));
    this.last = new Date(this.context.time);
    this.history.push({ account, random: this.context.random() });
    this.onPaid(owner).notify(amount);
    this.onPaid('anyone').notify(account.balance);
    return account.balance;
  }

  @cmd befriend(one: string, other: string): void {
    this.#account(one).friends.add(this.#account(other));
  }

  @cmd drop(owner: string): boolean {
    if (this.note === undefined) this.note = owner;
    else delete this.note;
    return this.accounts.delete(owner);
  }

  @cmd fail(message: string): never {
    this.history.push(message);
    throw new Error(message);
  }

  @qry size(): number {
    return this.accounts.size;
  }

  #account(owner: string): Account {
    const known = this.accounts.get(owner);
    if (known) return known;
    const account: Account = { owner, balance: 0, friends: new Set() };
    this.accounts.set(owner, account);
    return account;
  }
}
const text = { kind: 'string' } as const;
defineOperations(
  Ledger,
  createTable('Ledger', {
    onPaid: ['sub', text],
    pay: ['cmd', text, { kind: 'number' }],
    befriend: ['cmd', text, text],
    drop: ['cmd', text],
    fail: ['cmd', text],
    size: ['qry'],
  }),
);

export class Shelf extends StateMachine {
  private things: readonly string[] = [];

  @cmd put(thing: string): readonly string[] {
    this.things = [...this.things, thing];
    return this.things;
  }
}
defineOperations(Shelf, createTable('Shelf', { put: ['cmd', text] }));

export function createReplica(options?: ReplicaOptions): Replica {
  const replica = new ActiveReplica(jsonCodec, options);
  replica.register('ledger', new Ledger());
  replica.register('shelf', new Shelf());
  return replica;
}

/** Applies entry `at` of a log, counted from 0. */
export function applyTo(replica: Replica, proposals: readonly Proposal[], at: number): Applied {
  const proposal = proposals[at];
  if (!proposal) throw new Error(`the log has no entry ${at}`);
  const data = encodeTimestampedProposal(1_000 + at * 7, encodeProposal(proposal));
  return replica.apply({ index: at + 1, term: 1 + (at >> 4), data });
}

/** Everything that clients and the leader can observe of a replica. */
export function visible(replica: Replica): unknown {
  const sessions = [...replica.sessions.all()];
  return {
    index: replica.appliedIndex,
    time: replica.time,
    limits: replica.limits.agreed,
    sessions: sessions.map((session) => ({ ...session, replies: [...session.replies] })),
    subscriptions: sessions.map((one) =>
      Array.from(replica.subscriptions.ofSession(one.id), describeSubscription),
    ),
    ended: [...replica.subscriptions.allEnded()],
    isObserved: replica.subscriptions.isObserved(machineId('ledger'), call('ledger', 'onPaid').operation),
  };
}

/** A subscription without the counters that are internal to a replica. */
function describeSubscription({
  id,
  key,
  pending,
  pendingBytes,
  pendingCount,
  session,
}: Subscription): unknown {
  const events = pending.map(({ position, value }) => ({ position, value }));
  return { id, key, session, events, pendingBytes, pendingCount };
}

const owner = fc.constantFrom('ann', 'bob', 'anyone');
const small = fc.integer({ min: 1, max: 12 });

/**
 * Random log entries for existing and missing sessions and subscriptions. Sequence numbers repeat, skip and
 * go back.
 */
export const history: fc.Arbitrary<readonly Proposal[]> = fc
  .array(
    fc.record({
      kind: fc.nat(11),
      session: small,
      sequence: small,
      acknowledged: fc.nat(4),
      owner,
      amount: fc.nat(99),
    }),
    { minLength: 5, maxLength: 60 },
  )
  .map((entries) => putInOrder(entries).map(toProposal));

/**
 * Numbers half of each session's requests consecutively, because most random numbers are refused as out of
 * order.
 */
function putInOrder(entries: readonly RandomEntry[]): readonly RandomEntry[] {
  const counts = new Map<SessionId, number>();
  return entries.map((entry) => {
    const proposal = toProposal(entry);
    if (!('origin' in proposal) || entry.amount % 2 === 1) return entry;
    const last = counts.get(proposal.origin.session) ?? 0;
    counts.set(proposal.origin.session, last + 1);
    return { ...entry, sequence: last + 1, acknowledged: Math.max(0, last - entry.acknowledged) };
  });
}

interface RandomEntry {
  readonly kind: number;
  readonly session: number;
  readonly sequence: number;
  readonly acknowledged: number;
  readonly owner: string;
  readonly amount: number;
}

function toProposal({
  acknowledged,
  amount,
  kind,
  owner: name,
  sequence,
  session: number,
}: RandomEntry): Proposal {
  const session = (1 + (number % 3)) as SessionId;
  const subscription = number as SubscriptionId;
  const origin = { session, sequence, acknowledged };
  switch (kind) {
    case 0:
    case 1:
      return { kind: 'open-session', timeoutMs: 1_000 + amount };
    case 2:
      if (amount > 85) {
        const limits = { cachedReplies: number, sessions: number, pendingEvents: number };
        return { kind: 'configure', onlyFirst: amount > 92, limits };
      }
      return amount < 30 ? { kind: 'close-session', session } : { kind: 'expire-sessions', sessions: [] };
    case 3:
    case 4:
      return { kind: 'subscribe', origin, ...call('ledger', 'onPaid', name) };
    case 5:
      return { kind: 'unsubscribe', origin, subscription };
    case 6:
      return {
        kind: 'events-seen',
        places: [{ subscriptions: [subscription], position: { index: amount, ordinal: 0 } }],
      };
    case 7:
      return { kind: 'command', origin, calls: [call('ledger', 'befriend', name, 'ann')] };
    case 8:
      return { kind: 'command', origin, calls: [call('ledger', amount < 50 ? 'drop' : 'fail', name)] };
    case 9:
      return { kind: 'command', origin, calls: [call('shelf', 'put', name)] };
    default:
      return { kind: 'command', origin, calls: [call('ledger', 'pay', name, amount)] };
  }
}
