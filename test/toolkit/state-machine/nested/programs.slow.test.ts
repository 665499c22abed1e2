/** Random nested programs must match a model, on replicas whose circumstances differ as much as possible. */
import { createContext, Script } from 'node:vm';
import {
  callGuard,
  concatBytes,
  DecoraftError,
  type Interrupter,
  NEVER_INTERRUPTS,
} from 'decoraft/internal/base';
import { CacheBudget, type Replica } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { scriptCalls } from '../../../support/interrupt.js';
import { seeds } from '../../../support/seeds.js';
import type { Kind, Step } from './cell.machine.js';
import { Model } from './cell-model.js';
import { Cell } from './generated/operations.js';
import { createReplica, SharedLog, toCall } from './support.js';

const KINDS: readonly Kind[] = ['cells', 'others'];
const KEYS = ['a', 'b', 'c', 'd', 'e'];
const STEPS_WITH_NUMBERS = ['add', 'toggle', 'row', 'row', 'delete', 'name', 'count', 'later'] as const;
const PROGRAMS_PER_SEED = 60;

const address = { machine: fc.constantFrom(...KINDS, 'cells'), key: fc.constantFrom(...KEYS) };

function drawSteps(depth: number): fc.Arbitrary<Step[]> {
  const choices: fc.WeightedArbitrary<Step>[] = [
    {
      weight: 32,
      arbitrary: fc.record({ kind: fc.constantFrom(...STEPS_WITH_NUMBERS), number: fc.nat(5) }),
    },
    { weight: 2, arbitrary: fc.record({ kind: fc.constantFrom('throw', 'destroy', 'freeze', 'clear') }) },
    { weight: 4, arbitrary: fc.record({ kind: fc.constant('read'), ...address }) },
  ];
  if (depth > 0) {
    const call = {
      kind: fc.constant('call' as const),
      ...address,
      steps: drawSteps(depth - 1),
      catches: fc.boolean(),
    };
    choices.push({ weight: 12, arbitrary: fc.record(call) });
  }
  return fc.array(fc.oneof(...choices), { minLength: 1, maxLength: 4 });
}

const context = createContext();
const script = new Script('code()');

/** Ends the user's code after a millisecond, at any statement, and without its `finally` blocks. */
const TERMINATOR: Interrupter = {
  ...NEVER_INTERRUPTS,
  enter(code, mayTerminate) {
    if (!mayTerminate) return code();
    context['code'] = code;
    try {
      return script.runInContext(context, { timeout: 1 });
    } catch (thrown) {
      if ((thrown as { code?: string }).code === 'ERR_SCRIPT_EXECUTION_TIMEOUT') callGuard.stop();
      throw thrown;
    }
  },
};

/** Runs a program outside of the log until it is stopped. That must leave no trace. Returns whether it was stopped. */
function runEndlessly(replica: Replica, machine: Kind, key: string, steps: readonly Step[]): boolean {
  const { calls, commands, dispatcher } = replica;
  const { supervisor } = calls;
  const call = toCall(`${machine}.run`, [key, steps, true]);
  let wasStopped = false;
  calls.supervisor = scriptCalls(function* () {
    wasStopped = (yield TERMINATOR).kind === 'fault';
    return { kind: 'refused', error: new DecoraftError('Internal', 'stopped') } as const;
  });
  const execute = () =>
    commands.execute(dispatcher.resolve('cmd', call), commands.nextPosition(), key, call.args);
  expect(execute).toThrow('stopped');
  calls.supervisor = supervisor;
  return wasStopped;
}

function createCells(cacheBytes?: number, options = {}): Replica {
  const machines = { cells: entities(Cell), others: entities(Cell) };
  return createReplica(machines, { cache: new CacheBudget(cacheBytes), ...options });
}

it('random nested programs match a model on all replicas', { tags: 'sampled' }, async () => {
  let stopCount = 0;
  const failures = new Set<string>();
  for (const seed of seeds(20)) {
    const plain = createCells();
    const restored = createCells();
    const stopped = createCells();
    const viewed = createCells();
    const log = new SharedLog([plain, createCells(0), restored, stopped, viewed]);
    const model = new Model();
    const programs = await fc.sample(fc.record({ ...address, steps: drawSteps(3) }), {
      seed,
      numRuns: PROGRAMS_PER_SEED,
    });
    for (const [at, { key, machine, steps }] of programs.entries()) {
      restored.restore(restored.snapshot());
      stopCount += Number(runEndlessly(stopped, machine, key, steps));
      // Only now and then, because a hash saves the changed entities, and an open view needs unsaved ones.
      const view = at % 5 === 4 ? { expected: plain.snapshot(), open: viewed.view() } : undefined;
      const result = log.call(`${machine}.run`, key, steps);
      expect(
        typeof result === 'number' ? result : 'fails',
        `seed ${seed}, program ${at}: ${String(result)}`,
      ).toBe(model.run(`${machine}/${key}`, steps));
      expect(new Set(log.replicas.map(({ digest }) => digest.value)).size).toBe(1);
      if (!view) continue;
      expect(concatBytes([...view.open.chunksNow()])).toEqual(view.expected);
      const others = log.replicas.filter((replica) => replica !== viewed);
      expect(new Set(others.map((replica) => replica.stateHash())).size).toBe(1);
    }
    for (const machine of KINDS) {
      const expected = KEYS.map((key) => model.read(`${machine}/${key}`));
      expect(KEYS.map((key) => log.query(`${machine}.contents`, key))).toEqual(expected);
      const count = expected.filter(({ flags }) => flags.includes(1)).length;
      expect(log.query(`${machine}.byFlag`, { prefix: 1, limit: 1, count: true })).toMatchObject({ count });
    }
    for (const failure of model.failures) failures.add(failure);
  }
  expect([...failures].toSorted()).toEqual(['duplicate name', 'duplicate value', 'refused', 'thrown']);
  expect(stopCount).toBeGreaterThan(PROGRAMS_PER_SEED / 2);
});
