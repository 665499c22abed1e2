/** The limits of idempotency keys, on a replica whose entries carry any time and principal. */
import {
  encodeOperationTable,
  encodeProposal,
  encodeTimestampedProposal,
  getOpenedSession,
  KEYS_MACHINE,
  machineId,
  operationId,
  type Proposal,
  type SessionId,
  toKeyedArguments,
} from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import type { Replica } from 'decoraft/internal/state-machine';
import { expect, it } from 'vitest';
import { FullReplica } from '../../support/replicas.js';
import { Shop } from './generated/operations.js';

const MINUTE_MS = 60_000;

function createReplica(): Replica {
  const replica = new FullReplica({ encode: encodeValue, decode: decodeValue });
  replica.register('shop', new Shop());
  return replica;
}

class Group {
  replica = createReplica();
  timeMs = 1;
  readonly #origins = new Map<string, { session: SessionId; sequence: number }>();

  constructor() {
    const machines = Array.from(this.replica.machines.runnable(), ({ id, name, table, version }) => ({
      machine: id,
      name,
      version,
      table: encodeOperationTable(table),
    }));
    this.#apply('leader', { kind: 'agree-machines', onlyFirst: true, machines });
  }

  /** Returns `ran`, `repeated`, or the code of the error. */
  print(principal: string, key: string, bytes = 1): string {
    const origin = this.#origins.get(principal) ?? {
      session: getOpenedSession(
        this.#apply(principal, { kind: 'open-session', timeoutMs: 1_000 }),
        decodeValue,
      ),
      sequence: 0,
    };
    this.#origins.set(principal, origin);
    const call = { machine: machineId('shop'), operation: operationId('print'), args: encodeValue([bytes]) };
    const args = encodeValue(toKeyedArguments({ key, fingerprint: '', call }));
    const before = this.#readSold();
    const { outcome } = this.#apply(principal, {
      kind: 'command',
      origin: { session: origin.session, acknowledged: origin.sequence, sequence: ++origin.sequence },
      calls: [{ machine: KEYS_MACHINE, operation: operationId('once'), args }],
    });
    if (outcome.kind === 'error') return outcome.code;
    return this.#readSold() === before ? 'repeated' : 'ran';
  }

  #readSold(): number {
    return ([...this.replica.machines.registered()][0]!.instance as Shop).sold();
  }

  #apply(id: string, proposal: Proposal) {
    const data = encodeTimestampedProposal(this.timeMs, encodeProposal(proposal), { id, roles: [] });
    return this.replica.apply({ index: this.replica.appliedIndex + 1, term: 1, data });
  }
}

it('a key lasts for a day, also in a snapshot', () => {
  const group = new Group();
  group.print('ada', 'k');
  const restored = createReplica();
  restored.restore(group.replica.snapshot());
  group.replica = restored;
  group.timeMs += 24 * 60 * MINUTE_MS - 1;
  expect(group.print('ada', 'k')).toBe('repeated');
  group.timeMs += 1;
  expect([group.print('ada', 'k'), group.print('ada', 'k')]).toEqual(['ran', 'repeated']);
});

it(
  'a principal fills at most half of the store, and then only loses its own old keys',
  { tags: 'slow' },
  () => {
    const group = new Group();
    group.print('ada', 'k');
    let count = 0;
    while (count < 5_000 && group.print('eve', `k${count}`, 16_000) === 'ran') count += 1;
    expect(Math.round((count * 16_300) / 2 ** 20)).toBe(64);
    expect([group.print('eve', 'new'), group.print('eve', 'k0', 16_000), group.print('bob', 'k')]).toEqual([
      'Overloaded',
      'repeated',
      'ran',
    ]);
    group.timeMs += 5 * MINUTE_MS;
    expect([
      group.print('eve', 'new'),
      group.print('ada', 'k'),
      group.print('eve', 'k100'),
      group.print('eve', 'k0'),
    ]).toEqual(['ran', 'repeated', 'repeated', 'ran']);
  },
);
