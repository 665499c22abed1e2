import { beforeEach, expect, it } from 'vitest';
import { VirtualClock } from '../../../src/toolkit/base/index.js';
import { PeerOutbox } from '../../../src/toolkit/host/peers/peers.js';
import { type Message, nodeId, toIndex, toTerm } from '../../../src/toolkit/raft/index.js';

const [index, term] = [toIndex(1), toTerm(1)];
const envelope = { from: nodeId('a'), to: nodeId('b'), term };
const COMMIT = {
  kind: 'append-request',
  ...envelope,
  previousIndex: index,
  previousTerm: term,
  commit: index,
  entries: [],
} as const;
const ENTRIES: Message = { ...COMMIT, entries: [{ index, term, kind: 'normal', data: new Uint8Array(1) }] };
const READ: Message = { kind: 'read-index-response', ...envelope, context: 1, index };
const ACKNOWLEDGEMENT: Message = { kind: 'append-response', ...envelope, rejected: false, matchIndex: index };
const HEARTBEAT_RESPONSE: Message = { kind: 'heartbeat-response', ...envelope, readSequence: 0 };

let clock: VirtualClock;

beforeEach(() => void (clock = new VirtualClock()));

function send(...messages: Message[]): readonly Message[] {
  const sent: Message[] = [];
  const outbox = new PeerOutbox(clock, (message) => sent.push(message));
  for (const message of messages) outbox.add(message);
  return sent;
}

it('an idle group sends a new commit index at once', () => {
  expect(send(ENTRIES, COMMIT)).toEqual([ENTRIES, COMMIT]);
});

it('a busy group sends it with the next entries, or a moment later', () => {
  const sent = send(ENTRIES, ENTRIES, COMMIT, ENTRIES, COMMIT);
  expect(sent).toEqual([ENTRIES, ENTRIES, ENTRIES]);
  clock.advance(5);
  expect(sent).toEqual([ENTRIES, ENTRIES, ENTRIES, COMMIT]);
});

it('entries for one peer do not replace the commit index for another', () => {
  const [entries, commit] = [
    { ...ENTRIES, to: nodeId('c') },
    { ...COMMIT, to: nodeId('c') },
  ];
  const sent = send(ENTRIES, entries, ENTRIES, entries, COMMIT, commit, ENTRIES);
  clock.advance(5);
  expect(sent.slice(4)).toEqual([ENTRIES, commit]);
});

it('a peer that serves reads never waits for it', () => {
  const messages = [ENTRIES, ENTRIES, COMMIT, READ, ENTRIES, COMMIT];
  expect(send(...messages)).toEqual(messages);
});

it('an acknowledgement is repeated only after a heartbeat', () => {
  const sent = send(ACKNOWLEDGEMENT, ACKNOWLEDGEMENT, HEARTBEAT_RESPONSE, ACKNOWLEDGEMENT);
  expect(sent).toEqual([ACKNOWLEDGEMENT, HEARTBEAT_RESPONSE, ACKNOWLEDGEMENT]);
});
