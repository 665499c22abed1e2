/** Process of `main.ts` that applies commands to one replica for each method of rollback. */
import {
  encodeProposal,
  encodeTimestampedProposal,
  machineId,
  operationId,
  type Proposal,
  type SessionId,
} from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { cmd, defineOperations, type Replica, StateMachine } from 'decoraft/internal/state-machine';
import { ActiveReplica } from '../../test/support/active-replica.js';
import { getMedianRow } from '../support/quantiles.js';

const RECORDS = 100_000;
const ROUNDS = 21;

export class Accounts extends StateMachine {
  private readonly accounts = new Map<string, { owner: string; balance: number }>();
  richCount = 0;

  @cmd set(id: number): void {
    this.accounts.set(`account ${id}`, { owner: `owner ${id % 1_000}`, balance: id });
  }

  @cmd change(id: number): void {
    const account = this.accounts.get(`account ${id}`);
    if (account) account.balance += 1;
  }

  @cmd scan(minimum: number): void {
    if (minimum < 0) throw new RangeError('negative minimum');
    this.richCount = 0;
    for (const { balance } of this.accounts.values()) if (balance >= minimum) this.richCount += 1;
  }
}

const TABLE =
  'machine Accounts\ncmd set(id: number): void\ncmd change(id: number): void\ncmd scan(minimum: number): void';

// The undo log comes last: its proxies slow down the code that all replicas share.
console.log(JSON.stringify(['none', 'undo log'].map(measureMethod)));

/** Returns the median CPU time of each command. */
function measureMethod(method: string): object {
  const replica = createReplica(method);
  const measure = (name: string, count: number): number => {
    const rounds = Array.from({ length: ROUNDS }, (_, at) =>
      measureMicroseconds(replica, name, at * count, count),
    );
    return getMedianRow(rounds, (time) => time);
  };
  const count = Math.ceil(RECORDS / ROUNDS);
  return { method, set: measure('set', count), change: measure('change', count), scan: measure('scan', 3) };
}

function createReplica(method: string): Replica {
  Object.assign(Accounts, { transactional: method !== 'none' });
  defineOperations(Accounts, TABLE);
  const replica = new ActiveReplica({ encode: encodeValue, decode: decodeValue });
  replica.register('accounts', new Accounts());
  apply(replica, { kind: 'open-session', timeoutMs: 5_000 });
  return replica;
}

function apply(replica: Replica, proposal: Proposal): boolean {
  const data = encodeTimestampedProposal(1, encodeProposal(proposal));
  return replica.apply({ index: replica.appliedIndex + 1, term: 1, data }).outcome.kind === 'value';
}

/** Returns the mean CPU time of `count` calls with the arguments from `first` on. */
function measureMicroseconds(replica: Replica, name: string, first: number, count: number): number {
  const [machine, operation] = [machineId('accounts'), operationId(name)];
  const before = process.cpuUsage();
  for (let at = first; at < first + count; at++) {
    const sequence = replica.appliedIndex;
    const origin = { session: 1 as SessionId, sequence, acknowledged: sequence - 1 };
    const isApplied = apply(replica, {
      kind: 'command',
      origin,
      calls: [{ machine, operation, args: encodeValue([at]) }],
    });
    if (!isApplied) throw new Error(`${name}(${at}) failed`);
  }
  const { system, user } = process.cpuUsage(before);
  return (system + user) / count;
}
