import { expect, it, vi } from 'vitest';
import { defineMigration } from '../../../../test/support/releases.js';
import { seeds } from '../../../../test/support/seeds.js';
import { stableHash } from '../../src/base/index.js';
import type { Operation } from '../../src/protocol/index.js';
import { cmd, defineOperations, qry, StateMachine } from '../../src/state-machine/index.js';
import { type Check, counterModel, linearizable, simulate } from '../../src/testing/index.js';
import { countAndRead, counterRun } from './support/counter-run.js';

vi.setConfig({ testTimeout: 600_000 });

const operation = (name: string, kind: Operation['kind'], ...parameters: string[]): Operation => ({
  id: stableHash(name),
  name,
  kind,
  parameters: parameters.map((parameter) => ({
    name: parameter,
    schema: { kind: 'number' },
    optional: false,
  })),
  result: { kind: 'number' },
});
const TABLE = {
  format: 1,
  machine: 'Counter',
  operations: [operation('add', 'cmd', 'by'), operation('current', 'qry')],
  types: {},
} as const;

class OneNumber extends StateMachine {
  value = 0;

  @cmd add(by: number): number {
    return (this.value += by);
  }

  @qry current(): number {
    return this.value;
  }
}
defineOperations(OneNumber, TABLE);

/** Returns the same results but has a different state. */
class ManyNumbers extends StateMachine {
  added: number[] = [];

  override migrate({ value }: { readonly value: number }): unknown {
    return { added: [value] };
  }

  @cmd add(by: number): number {
    this.added.push(by);
    return this.current();
  }

  @cmd forget(): number {
    const count = this.added.length;
    this.added = [this.current()];
    return count;
  }

  @qry current(): number {
    return this.added.reduce((sum, one) => sum + one, 0);
  }
}
defineOperations(ManyNumbers, { ...TABLE, operations: [...TABLE.operations, operation('forget', 'cmd')] });
defineMigration(ManyNumbers, OneNumber, { dropped: ['value'] });

/** Machines created before the upgrade: for three nodes, and for checking the options. */
const FIRST_LIVES = 4;

it('nodes upgraded one by one under faults keep equal states and lose nothing', async () => {
  const versions = new Set<number | undefined>();
  for (const seed of seeds(8)) {
    let lives = 0;
    const counter = (): StateMachine => (++lives <= FIRST_LIVES ? new OneNumber() : new ManyNumbers());
    const seen = (): Check => ({
      stepped: ({ raft }) => void versions.add(raft.versions['counter']),
      healed: (nodes) => {
        const ends = new Set(nodes.map(({ raft }) => raft.versions['counter']));
        if (ends.size !== 1) throw new Error(`the nodes end with versions ${[...ends].join()}`);
      },
    });
    const report = await simulate(
      counterRun({
        seed,
        machines: { counter },
        workload: countAndRead,
        faultEveryMs: 600,
        checks: [linearizable(counterModel()), seen],
      }),
    );
    expect(report.operations.returned).toBeGreaterThan(0);
  }
  expect(versions).toEqual(new Set([undefined, 1, 2]));
});

/** The same version with a new field. */
class CountedNumber extends StateMachine {
  additions = 0;
  value = 0;

  @cmd add(by: number): number {
    this.additions += 1;
    return (this.value += by);
  }

  @qry current(): number {
    return this.value;
  }
}
defineOperations(CountedNumber, TABLE);

it('nodes upgraded under faults to a class with a new field keep equal states, and all of them get the field', async () => {
  let max = 0;
  for (const seed of seeds(2)) {
    const upgraded: CountedNumber[] = [];
    let lives = 0;
    const counter = (): StateMachine => {
      if (++lives <= FIRST_LIVES) return new OneNumber();
      const machine = new CountedNumber();
      upgraded.push(machine);
      return machine;
    };
    await simulate(counterRun({ seed, machines: { counter }, workload: countAndRead, faultEveryMs: 600 }));
    max = Math.max(max, ...upgraded.map(({ additions }) => additions));
  }
  // Until the group has agreed on the field, every command sees its initial value.
  expect(max).toBeGreaterThan(1);
});
