import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { MalformedBytes } from '../../../src/toolkit/base/index.js';
import {
  CONSISTENCIES,
  decodeEventRecords,
  decodeMember,
  decodeMembershipSnapshot,
  decodeMembershipUpdate,
  decodeProposal,
  decodeQuery,
  decodeResponse,
  decodeSessionPositions,
  decodeTimestampedProposal,
  DEFAULT_GROUP_LIMITS,
  encodeEventBody,
  encodeEventRecords,
  encodeMember,
  encodeMembershipSnapshot,
  encodeMembershipUpdate,
  memberRecord,
  encodeProposal,
  encodeQuery,
  encodeResponse,
  encodeSessionPositions,
  EventJoiner,
  type EventPartRecord,
  type EventRecord,
  type MachineId,
  type OperationId,
  type Proposal,
  type Reply,
  type SessionId,
  encodeTimestampedProposal,
  type SubscriptionId,
} from '../../../src/toolkit/protocol/index.js';

const session = 7 as SessionId;
const subscription = 9 as SubscriptionId;
const machine = 0xffff_ffff as MachineId;
const operation = 2 as OperationId;
const origin = { session, sequence: 2 ** 40, acknowledged: 3 };
const args = Uint8Array.of(1, 2, 3);
const positions = [{ subscription, position: { index: 2 ** 50, ordinal: 4 } }];

const proposals: readonly Proposal[] = [
  { kind: 'command', origin, calls: [{ machine, operation, args }] },
  { kind: 'subscribe', origin, machine, operation, args },
  { kind: 'unsubscribe', origin, subscription },
  { kind: 'withdraw', origin },
  { kind: 'open-session', timeoutMs: 30_000 },
  { kind: 'close-session', session },
  { kind: 'expire-sessions', sessions: [session, 8 as SessionId] },
  {
    kind: 'events-seen',
    places: [
      { position: { index: 2 ** 40, ordinal: 3 }, subscriptions: [subscription, 9 as SubscriptionId] },
      { position: { index: 1, ordinal: 0 }, subscriptions: [] },
    ],
  },
  { kind: 'state-check', nodes: ['a', 'b'], learners: ['b'], copy: { source: 'a', recipient: 'c' } },
  { kind: 'state-check', nodes: [], learners: [], read: { index: 7, machine, place: 2 ** 52, value: 9 } },
  { kind: 'reject-states', index: 7, nodes: ['a'] },
  { kind: 'advance-time' },
  { kind: 'user-turns', users: ['ada', 'eve'] },
  { kind: 'agree-machines', onlyFirst: true, machines: [] },
  {
    kind: 'agree-machines',
    onlyFirst: false,
    machines: [
      { machine: 7 as MachineId, name: 'ledger', version: 2, table: '{"format":1}' },
      { machine: 9 as MachineId, name: 'größer', version: 1, table: 'Ω' },
    ],
  },
  {
    kind: 'state-hashes',
    node: 'a',
    index: 2 ** 50,
    digest: 7,
    hashes: [{ machine, hash: '0f'.repeat(16) }],
  },
  { kind: 'configure', onlyFirst: true, limits: {} },
  { kind: 'hold-upgrades', isHeld: true },
  { kind: 'configure', onlyFirst: false, limits: { ...DEFAULT_GROUP_LIMITS, sessions: 0xffff_ffff } },
];

const replies: readonly Reply[] = [
  { index: 5, term: 2, outcome: { kind: 'value', value: args } },
  {
    index: 5,
    term: 2,
    outcome: { kind: 'value', value: new Uint8Array(0) },
  },
  {
    index: 5,
    term: 2,
    outcome: { kind: 'error', code: 'CommandRejected', message: 'no', data: args },
  },
];

const records: readonly EventRecord[] = [
  { kind: 'event', subscription, position: { index: 4, ordinal: 1 }, value: args },
  { kind: 'part', subscription, offset: 7, totalBytes: 10, part: args },
  { kind: 'ended', subscription, code: 'SubscriptionOverflow', message: 'too slow' },
];

describe('values survive a round trip', () => {
  it.each(proposals)('a proposal: $kind', (proposal) => {
    expect(decodeProposal(encodeProposal(proposal))).toEqual(proposal);
  });

  it('a stamped proposal with its time', () => {
    const [proposal] = proposals;
    if (!proposal) throw new Error('no proposal');
    const data = encodeTimestampedProposal(1_234.5, encodeProposal(proposal), undefined, () => 1 - 2 ** -32);
    expect(decodeTimestampedProposal(data)).toEqual({
      time: 1_234.5,
      seed: new Uint8Array(16).fill(255),
      proposal,
    });
  });

  it.each([undefined, '[::1]:2100'])('a response with the leader %s', (leaderAddress) => {
    const response = { cluster: 9, leaderAddress, replies };
    expect(decodeResponse(encodeResponse(response, 'command', Infinity))).toEqual(response);
  });

  it('event records, positions and queries', () => {
    const outgoing = records.map((record) =>
      record.kind === 'event' ? { ...record, body: encodeEventBody(record.position, record.value) } : record,
    );
    expect(decodeEventRecords(encodeEventRecords(outgoing))).toEqual(records);
    expect(decodeEventRecords(encodeEventRecords([]))).toEqual([]);
    expect(decodeSessionPositions(encodeSessionPositions({ session, positions }))).toEqual({
      session,
      positions,
    });
    for (const consistency of CONSISTENCIES) {
      const query = {
        consistency,
        calls: [{ machine, operation, args }],
        cluster: 2 ** 32 - 1,
        minIndex: 5,
      } as const;
      expect(decodeQuery(encodeQuery(query))).toEqual(query);
    }
  });

  it('an event in parts, which are joined in order only', () => {
    const position = { index: 4, ordinal: 1 };
    const body = encodeEventBody(position, args);
    const part = (offset: number, end: number): EventPartRecord => {
      return {
        kind: 'part',
        subscription,
        offset,
        totalBytes: body.length,
        part: body.subarray(offset, end),
      };
    };
    const joiner = new EventJoiner();
    expect(joiner.add(part(0, 5))).toBeUndefined();
    expect(joiner.add(part(5, body.length))).toEqual({ kind: 'event', subscription, position, value: args });
    expect(() => joiner.add(part(5, body.length))).toThrow('a part of an event is missing before byte 5');
  });

  it('members, in canonical order', () => {
    const a = { id: 'a', address: 'h:1', disk: 7, promote: true, replaces: 'c' };
    const b = memberRecord({ id: 'b', address: 'h:2' });
    const update = { clusterId: 'orders', members: [a, b] };
    expect(encodeMembershipUpdate({ clusterId: 'orders', members: [b, a] })).toEqual(
      encodeMembershipUpdate(update),
    );
    expect(decodeMembershipUpdate(encodeMembershipUpdate(update))).toEqual(update);
    expect(decodeMembershipUpdate(encodeMembershipUpdate({ members: [b] }))).toEqual({ members: [b] });
    expect(decodeMember(encodeMember(a))).toEqual(a);
  });

  it('the member records of a group', () => {
    const image = {
      clusterId: 'orders',
      members: [memberRecord({ id: 'a', address: 'h:1' })],
      retired: ['x', 'y'],
    };
    expect(decodeMembershipSnapshot(encodeMembershipSnapshot(image))).toEqual(image);
  });
});

describe('malformed bytes', () => {
  const decoders = {
    decodeProposal,
    decodeResponse,
    decodeQuery,
    decodeSessionPositions,
    decodeEventRecords,
    decodeStampedProposal: decodeTimestampedProposal,
    decodeMember,
    decodeMembersImage: decodeMembershipSnapshot,
    decodeMembersUpdate: decodeMembershipUpdate,
  };

  it.each(Object.entries(decoders))(
    '%s throws a coded error or returns a value, for any bytes',
    async (_, decode) => {
      await fc.assert(
        fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
          try {
            decode(bytes);
          } catch (error) {
            expect(error).toHaveProperty('code');
          }
        }),
        { numRuns: 500 },
      );
    },
  );

  it('a count of four billion positions fails at the end of the data', () => {
    const lie = encodeSessionPositions({ session, positions: [] });
    lie.fill(0xff, 8);
    expect(() => decodeSessionPositions(lie)).toThrow(MalformedBytes);
  });

  it('a log entry of a later format is refused by number', () => {
    expect(() => decodeTimestampedProposal(Uint8Array.of(9, 0))).toThrow('format 9');
  });

  it('rejects the unused kind 7', () => {
    expect(() => decodeProposal(Uint8Array.of(7))).toThrow('unknown proposal kind 7');
  });
});
