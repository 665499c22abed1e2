import { describe, expect, it } from 'vitest';
import { encodeOperationTable, machineId, type Proposal } from '../../../../src/toolkit/protocol/index.js';
import {
  cmd,
  defineOperations,
  Replica,
  type StateMachine as Machine,
  StateMachine,
} from '../../../../src/toolkit/state-machine/index.js';
import { jsonCodec, createTable } from '../fixtures.js';
import { add, apply, applyAll, OPEN, said } from './agreeing.js';

const TABLE = createTable('Notes', { add: ['cmd', { kind: 'string' }] });

/** The build that all members run first. */
class Notes extends StateMachine {
  readonly texts: string[] = [];

  @cmd add(text: string): number {
    return this.texts.push(text);
  }
}
defineOperations(Notes, TABLE);

/** The next build, with two new fields and the same version. */
class NextNotes extends StateMachine {
  readonly seen = new Set<string>(['nothing']);
  last: string | undefined;
  readonly texts: string[] = [];

  @cmd add(text: string): number {
    this.seen.add(text);
    this.last = text;
    return this.texts.push(text);
  }
}
defineOperations(NextNotes, TABLE);

function createReplica(machine: Machine): Replica {
  const replica = new Replica(jsonCodec);
  replica.register('ledger', machine);
  return replica;
}

/** The entry that agrees on the table of this class. */
function agreeOn(machine: Machine): Proposal {
  const [offered] = [...createReplica(machine).machines.registered()];
  if (!offered) throw new Error('no machine is registered');
  const table = encodeOperationTable(offered.table);
  const activated = { machine: machineId('ledger'), name: 'ledger', version: 1, table };
  return { kind: 'agree-machines', onlyFirst: false, machines: [activated] };
}

describe('a field that a new build adds', () => {
  it('starts with its initialiser at the entry that agrees on it, on every replica', () => {
    const [old, replayed, restored] = [new Notes(), new NextNotes(), new NextNotes()];
    const log = [agreeOn(new Notes()), OPEN, add('a'), add('b')];
    const [first, second, third] = [createReplica(old), createReplica(replayed), createReplica(restored)];
    applyAll(first, log);
    applyAll(second, log);
    third.restore(first.snapshot());

    // Members run different builds: their states are equal, and each can restore the other's snapshots.
    const mixed = [add('c'), add('d')];
    for (const replica of [first, second, third]) expect(applyAll(replica, mixed).map(said)).toEqual([3, 4]);
    expect([second.stateHash(), third.stateHash()]).toEqual([first.stateHash(), first.stateHash()]);
    const back = createReplica(new Notes());
    back.restore(third.snapshot());
    expect(back.stateHash()).toBe(first.stateHash());

    // The last member is upgraded and restored from its old snapshot.
    const last = new NextNotes();
    const upgraded = createReplica(last);
    upgraded.restore(first.snapshot());
    const after = [agreeOn(new NextNotes()), add('e')];
    for (const replica of [second, third, upgraded]) expect(applyAll(replica, after).map(said).at(1)).toBe(5);
    for (const machine of [replayed, restored, last]) {
      expect(machine).toMatchObject({ seen: new Set(['nothing', 'e']), last: 'e' });
      expect(machine.texts).toEqual(['a', 'b', 'c', 'd', 'e']);
    }
    expect(new Set([second, third, upgraded].map((replica) => replica.stateHash())).size).toBe(1);

    // From now on, the fields are part of the state.
    const copy = new NextNotes();
    createReplica(copy).restore(second.snapshot());
    expect(copy.seen).toEqual(new Set(['nothing', 'e']));
  });

  it('is named in the error if a build without it starts afterwards', () => {
    const next = createReplica(new NextNotes());
    applyAll(next, [agreeOn(new NextNotes()), OPEN, add('a')]);
    const refusal = expect.objectContaining({
      code: 'SchemaMismatch',
      message: expect.stringContaining(
        'with the field last, which Notes does not have in this build',
      ) as string,
    });
    expect(() => createReplica(new Notes()).restore(next.snapshot())).toThrow(refusal);
    expect(() => apply(createReplica(new Notes()), agreeOn(new NextNotes()))).toThrow(refusal);
  });

  it('is rejected by name if commands have assigned it before, because its values would be lost', () => {
    class Declared extends StateMachine {
      declare last?: string;
      readonly texts: string[] = [];

      @cmd add(text: string): number {
        this.last = text;
        return this.texts.push(text);
      }
    }
    defineOperations(Declared, TABLE);
    const replica = createReplica(new Declared());
    applyAll(replica, [agreeOn(new Declared()), OPEN, add('a')]);
    expect(() => createReplica(new NextNotes()).restore(replica.snapshot())).toThrow(
      'the state of machine ledger contains the field last, which its class used to only declare',
    );
  });
});
