import type { Message } from 'decoraft/internal/raft';
import type { NodeProbe } from 'decoraft/testing';
import { expect, it } from 'vitest';
import { loyaltyFacts } from './loyalty-facts.js';

/** Node `a` answers a heartbeat of `b` in term 8. After `messages`, it votes for `c` in a later term. */
function voteAfter(messages: readonly object[], { term = 9, wiped = '' } = {}): void {
  const check = loyaltyFacts(() => 0, 250);
  if (wiped) check.steppedUnseen!(wiped);
  const step = (status: object) => check.stepped!({ id: 'a', life: 1, raft: { status } } as NodeProbe);
  step({ term: 8, leader: 'b', vote: 'b' });
  for (const message of [{ kind: 'heartbeat-response', from: 'a', to: 'b', term: 8 }, ...messages])
    check.sent!(message as Message);
  step({ term, leader: '', vote: 'c' });
}

const refusal = { kind: 'pre-vote-response', from: 'c', to: 'a', term: 9, granted: false };

it('reports a vote of a node that has a leader', () => {
  expect(() => voteAfter([])).toThrow('a voted in term 9 for c');
  expect(() => voteAfter([{ ...refusal, granted: true }])).toThrow('a voted in term 9 for c');
  expect(() => voteAfter([{ ...refusal, term: 8 }])).toThrow('a voted in term 9 for c');
});

it('accepts the vote if a late refusal has told the node that the term of its leader is over', () => {
  expect(() => voteAfter([refusal])).not.toThrow();
  expect(() => voteAfter([refusal], { term: 10 })).not.toThrow();
  expect(() => voteAfter([{ ...refusal, term: 11 }], { term: 10 })).toThrow('a voted in term 10 for c');
});

it('accepts a transfer without a `timeout-now` only if the leader has lost its disk', () => {
  const request = { kind: 'vote-request', from: 'c', to: 'a', term: 9, transfer: true };
  expect(() => voteAfter([request], { wiped: 'b' })).not.toThrow();
  expect(() => voteAfter([request], { wiped: 'd' })).toThrow('a voted in term 9 for c');
  expect(() => voteAfter([{ ...request, transfer: false }], { wiped: 'b' })).toThrow(
    'a voted in term 9 for c',
  );
});
