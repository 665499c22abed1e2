import { describe, expect, it } from 'vitest';
import { ActiveReplica } from '../../../../../test/support/active-replica.js';
import { stableHash } from '../../../src/toolkit/base/index.js';
import {
  type OperationTable,
  type RequestId,
  type Proposal,
  type SessionId,
  encodeProposal,
  encodeTimestampedProposal,
} from '../../../src/toolkit/protocol/index.js';
import {
  cmd,
  defineOperations,
  event,
  qry,
  type Replica,
  StateMachine,
  sub,
} from '../../../src/toolkit/state-machine/index.js';
import { call, jsonCodec, createTable } from './fixtures.js';

class Store extends StateMachine {
  private readonly keys: string[] = [];

  @sub({ internal: true }) onSet = event<() => string>();

  @cmd({ internal: true }) set(key: string): void {
    this.keys.push(key);
    this.onSet().notify(key);
  }

  @cmd({ was: 'add' }) put(key: string): void {
    this.keys.push(`${key}!`);
  }

  @qry({ internal: true }) size(): number {
    return this.keys.length;
  }

  @qry all(): readonly string[] {
    return this.keys;
  }
}

const table = createTable('Store', {
  onSet: ['sub'],
  set: ['cmd', { kind: 'string' }],
  put: ['cmd', { kind: 'string' }],
  size: ['qry'],
  all: ['qry'],
});
const retiring = ['onSet', 'set', 'size'];
const operations = table.operations.map((operation) => ({
  ...operation,
  ...(operation.name === 'put' ? { id: stableHash('add') } : {}),
  ...(retiring.includes(operation.name) ? { internal: true as const } : {}),
}));
defineOperations(Store, { ...table, operations });

function started(): Replica {
  const replica = new ActiveReplica(jsonCodec);
  replica.register('things', new Store());
  const open = { kind: 'open-session', timeoutMs: 1_000 } as const;
  replica.apply({ index: 1, term: 1, data: encodeTimestampedProposal(1, encodeProposal(open)) });
  return replica;
}

const origin: RequestId = { session: 1 as SessionId, sequence: 1, acknowledged: 0 };
const command = (operation: string, ...args: unknown[]): Proposal => {
  return { kind: 'command', origin, calls: [call('things', operation, ...args)] };
};
const subscribe: Proposal = { kind: 'subscribe', origin, ...call('things', 'onSet') };
const all = (replica: Replica): unknown => {
  const outcome = replica.query(call('things', 'all'));
  return outcome.kind === 'value' ? jsonCodec.decode(outcome.value) : outcome;
};

describe('an internal operation', () => {
  it('rejects new calls before anything is logged', () => {
    const replica = started();
    expect(() => replica.checker.checkProposal(command('set', 'a'))).toThrow(
      'Unimplemented: things.set is internal',
    );
    expect(() => replica.checker.checkProposal(subscribe)).toThrow('Unimplemented: things.onSet is internal');
    expect(replica.query(call('things', 'size') as never)).toMatchObject({
      kind: 'error',
      code: 'Unimplemented',
    });
  });

  it('is still replayed from old logs', () => {
    const replica = started();
    replica.apply({
      index: 2,
      term: 1,
      data: encodeTimestampedProposal(2, encodeProposal(command('set', 'a'))),
    });
    expect(all(replica)).toEqual(['a']);
  });
});

describe('a renamed operation', () => {
  it('keeps the ID of its original name', () => {
    const replica = started();
    expect(() => replica.checker.checkProposal(command('add', 'a'))).not.toThrow();
    expect(() => replica.checker.checkProposal(command('put', 'a'))).toThrow('has no @cmd');
    replica.apply({
      index: 2,
      term: 1,
      data: encodeTimestampedProposal(2, encodeProposal(command('add', 'a'))),
    });
    expect(all(replica)).toEqual(['a!']);
  });
});

describe('a table older than its class is rejected', () => {
  const refused = (made: OperationTable['operations']) => {
    class Stale extends Store {}
    defineOperations(Stale, { ...table, operations: made });
    return () => new ActiveReplica(jsonCodec).register('things', new Stale());
  };
  const without = (member: string, change: object) =>
    operations.map((operation) => (operation.name === member ? { ...operation, ...change } : operation));

  it.each([
    ['set', { internal: undefined }, 'Stale.set is internal here but not in the generated table'],
    ['all', { internal: true }, 'Stale.all is internal in the generated table but not here'],
    ['put', { id: stableHash('put') }, 'Stale.put does not have the ID of add in the generated table'],
  ])('%s as %o', (member, change, message) => {
    expect(refused(without(member, change) as never)).toThrow(message);
  });

  it('an override inherits the options that it does not set', () => {
    class Same extends Store {
      @cmd override set(key: string): void {
        super.set(key);
      }
      @qry({ internal: false }) override size(): number {
        return super.size();
      }
    }
    defineOperations(Same, { ...table, operations: without('size', { internal: undefined }) });
    expect(() => new ActiveReplica(jsonCodec).register('things', new Same())).not.toThrow();
  });
});
