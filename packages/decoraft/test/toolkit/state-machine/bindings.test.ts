import { describe, expect, it } from 'vitest';
import { ActiveReplica } from '../../../../../test/support/active-replica.js';
import { contextVariable, CALL_METADATA, IS_LEADER } from '../../../src/toolkit/base/index.js';
import {
  encodeProposal,
  type Outcome,
  type SessionId,
  encodeTimestampedProposal,
} from '../../../src/toolkit/protocol/index.js';
import {
  cmd,
  defineOperations,
  qry,
  type Replica,
  StateMachine,
} from '../../../src/toolkit/state-machine/index.js';
import { call, jsonCodec, createTable } from './fixtures.js';

const DEPTH = contextVariable(0, 'DEPTH');

/** Reads bindings in commands, which is forbidden. */
class BindingReader extends StateMachine {
  seen: unknown[] = [];

  @cmd lead(): void {
    this.seen.push('started');
    this.seen.push(IS_LEADER.get());
  }

  @cmd nest(): number {
    return DEPTH.run(3, () => DEPTH.get());
  }

  @qry metadata(): string {
    return CALL_METADATA.get()['tenant'] ?? 'none';
  }
}
defineOperations(
  BindingReader,
  createTable('BindingReader', { lead: ['cmd'], nest: ['cmd'], metadata: ['qry'] }),
);

function curious(): { readonly replica: Replica; readonly machine: BindingReader } {
  const [replica, machine] = [new ActiveReplica(jsonCodec), new BindingReader()];
  replica.register('curious', machine);
  replica.apply({
    index: 1,
    term: 1,
    data: encodeTimestampedProposal(0, encodeProposal({ kind: 'open-session', timeoutMs: 5_000 })),
  });
  return { replica, machine };
}

function apply(replica: Replica, method: string): Outcome {
  const origin = { session: 1 as SessionId, sequence: 1, acknowledged: 0 };
  const data = encodeProposal({ kind: 'command', origin, calls: [call('curious', method)] });
  return replica.apply({ index: 2, term: 1, data: encodeTimestampedProposal(1, data) }).outcome;
}

describe('a command that reads a binding', () => {
  it('fails with the same message and leaves the same state on every replica', () => {
    const [leader, follower] = [curious(), curious()];
    const onLeader = IS_LEADER.run(true, () => apply(leader.replica, 'lead'));
    const onFollower = apply(follower.replica, 'lead');
    expect(onLeader).toMatchObject({ kind: 'error', code: 'CommandRejected' });
    expect(JSON.stringify(onLeader)).toContain('IS_LEADER cannot be read in curious.lead');
    expect(onFollower).toEqual(onLeader);
    expect([leader.machine.seen, follower.machine.seen]).toEqual([[], []]);
  });

  it('can read bindings that it made itself', () => {
    const { replica } = curious();
    expect(DEPTH.run(7, () => apply(replica, 'nest'))).toMatchObject({ kind: 'value' });
  });
});

describe('a query that reads a binding', () => {
  it('always fails', () => {
    const { replica } = curious();
    const query = (): Outcome => replica.query(call('curious', 'metadata'));
    const rejected = CALL_METADATA.run({ tenant: 'mine' }, query);
    expect(rejected).toMatchObject({ kind: 'error', code: 'CommandRejected' });
    expect(JSON.stringify(rejected)).toContain('CALL_METADATA cannot be read in curious.metadata');
    expect(query()).toEqual(rejected);
  });
});
