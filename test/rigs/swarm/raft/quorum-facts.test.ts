import type { Message } from 'decoraft/internal/raft';
import type { NodeProbe } from 'decoraft/internal/testing';
import { expect, it } from 'vitest';
import { quorumFacts } from './quorum-facts.js';

const configuration = { voters: ['n1', 'n2', 'n3'], votersOutgoing: [] };

function createProbe(id: string, role: string, vote: string): NodeProbe {
  const status = { id, role, vote, term: 2, commit: 0, configuration };
  return { id, life: 1, raft: { status } } as unknown as NodeProbe;
}

it('counts on a node that votes before its start has finished, until its vote can be seen', () => {
  const check = quorumFacts();
  check.stepped!(createProbe('n1', 'candidate', 'n1'));
  check.sent!({ from: 'n2' } as Message);
  expect(() => check.stepped!(createProbe('n1', 'leader', 'n1'))).not.toThrow();

  check.stepped!(createProbe('n1', 'candidate', 'n1'));
  check.stepped!(createProbe('n2', 'follower', 'n3'));
  expect(() => check.stepped!(createProbe('n1', 'leader', 'n1'))).toThrow('supported only by n1');
});
