import { describe, expect, it } from 'vitest';
import {
  getContractHash,
  type Operation,
  type Proposal,
  prependContractHash,
} from '../../../../src/toolkit/protocol/index.js';
import { getOperations, type StateMachine } from '../../../../src/toolkit/state-machine/index.js';
import { add, activate, apply, OPEN, createReplica, said } from './agreeing.js';
import { FirstLedger, SecondLedger } from './ledgers.js';

/** The call as sent by a client that was generated from this class. */
function callFrom(machine: StateMachine, proposal: Proposal): Proposal {
  if (proposal.kind !== 'command') throw new Error('no command');
  const { operations, types } = getOperations(machine);
  const call = proposal.calls.at(0)!;
  const operation = operations.find(({ id }) => id === Number(call.operation)) as Operation;
  return {
    ...proposal,
    calls: [{ ...call, args: prependContractHash(getContractHash(operation, types), call.args) }],
  };
}

describe('a call by a client generated from another version', () => {
  it('is rejected before it is logged, with the current contract', () => {
    const replica = createReplica(new SecondLedger());
    apply(replica, activate(new SecondLedger(), true));
    expect(() => replica.checker.checkProposal(callFrom(new SecondLedger(), add(1, 'ann')))).not.toThrow();
    expect(() => replica.checker.checkProposal(callFrom(new FirstLedger(), add(1)))).toThrow(
      expect.objectContaining({
        code: 'SchemaMismatch',
        data: {
          contract: expect.objectContaining({
            operation: expect.objectContaining({ name: 'add' }) as unknown,
          }),
        },
      }),
    );
  });

  it('is rejected by all replicas at its entry if the group has agreed on another version since', () => {
    const replicas = [createReplica(new SecondLedger()), createReplica(new SecondLedger())];
    const late = callFrom(new FirstLedger(), add(1));
    const [outcome, other] = replicas.map((replica) => {
      for (const entry of [activate(new FirstLedger(), true), OPEN]) apply(replica, entry);
      expect(() => replica.checker.checkProposal(late)).not.toThrow();
      apply(replica, activate(new SecondLedger()));
      return said(apply(replica, late));
    });
    expect(outcome).toContain('SchemaMismatch: ledger.add: the client was generated from another version');
    expect(other).toBe(outcome);
  });
});
