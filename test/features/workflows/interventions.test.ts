import { Workflows } from 'decoraft/internal/features/workflows';
import { machineId } from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import type { Replica } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { describe, expect, it } from 'vitest';
import { FullReplica } from '../../support/replicas.js';
import { createCall, GroupLog } from '../split/group-log.js';
import { type Code, defineFlow, startFlow } from './flows.js';
import { Diary, type Flow, type Gateway } from './generated/operations.js';

const FLOWS = machineId('flows');

/** Returns a group that runs this code, as the release after that of `earlier`. */
function deploy(code: Code, earlier?: { readonly type: typeof Flow; readonly replica: Replica }) {
  const type = defineFlow(code, earlier?.type);
  const replica = new FullReplica({ encode: encodeValue, decode: decodeValue });
  replica.register('flows', entities(type));
  replica.register('diaries', entities(Diary));
  if (earlier) replica.restore(earlier.replica.snapshot());
  const log = new GroupLog(undefined, undefined, replica);
  return {
    type,
    replica,
    call(method: string, ...args: readonly unknown[]): void {
      log.command(log.open(), createCall(method, ['run', ...args], FLOWS));
      while (replica.messages.status.pending > 0) log.append({ kind: 'advance-time' });
    },
    getJournal: () => structuredClone(replica.get(Workflows).findJournal(FLOWS, 'run')),
  };
}

const buggy: Code = function* () {
  const receipt = yield* this.write('charge');
  return yield* this.write(Object(receipt).missing.id);
};

function startThenDeploy(first: Code, second: Code) {
  const old = deploy(first);
  old.call('start', 0);
  return deploy(second, old);
}

const writing = (...lines: readonly string[]): Code =>
  function* () {
    for (const line of lines) yield* this.write(line);
    return lines.join();
  };

describe('an upgrade', () => {
  it('continues a paused run on the corrected release, and repeats no step', () => {
    const group = startThenDeploy(buggy, writing('charge', 'sell'));
    const before = group.getJournal();
    group.call('manage', 'upgrade', { isDryRun: true });
    expect([group.getJournal(), before?.status.state]).toEqual([before, 'paused']);
    group.call('manage', 'upgrade');
    expect(group.getJournal()).toMatchObject({
      release: 2,
      status: { result: 'charge,sell' },
      steps: [{}, {}],
    });
  });

  it('replaces a step with a misspelt machine', () => {
    const group = startThenDeploy(
      function* () {
        yield* this.call(Diary, 'diary', 'main').write(yield* this.write('charge'));
      },
      writing('charge', 'sell'),
    );
    group.call('manage', 'upgrade');
    expect(group.getJournal()?.status.state).toBe('completed');
  });

  it.each<[string, Code]>([
    ['has thrown a TypeError', buggy],
    ['does not reach it', writing()],
    ['passes other arguments', writing('refund')],
    [
      'has sleep there',
      function* () {
        yield* this.sleep(1);
      },
    ],
    [
      'passes another key',
      function* () {
        yield* this.call(Diary, 'diaries', 'other').write('charge');
      },
    ],
  ])('and its dry run refuse code that %s', (problem, code) => {
    const group = startThenDeploy(buggy, code);
    const before = group.getJournal();
    for (const isDryRun of [true, false])
      expect(() => group.call('manage', 'upgrade', { isDryRun })).toThrow(problem);
    expect(group.getJournal()).toEqual(before);
  });

  it('accepts other arguments on request', () => {
    const group = startThenDeploy(buggy, writing('Charge'));
    group.call('manage', 'upgrade', { ignoresArguments: true });
    expect(group.getJournal()?.status.state).toBe('completed');
  });

  it('happens by itself with continueAsNew', () => {
    const group = startThenDeploy(function* () {
      yield* this.receive(this.approve);
      return yield* this.continueAsNew(1);
    }, writing('new'));
    group.call('approve', '');
    expect(group.getJournal()).toMatchObject({ release: 2, status: { result: 'new' } });
  });
});

it('any node finds the line of the bug that has paused a run', () => {
  const { replica } = startThenDeploy(buggy, writing());
  const { error, frames } = replica.get(Workflows).diagnose(FLOWS, 'run')!;
  expect(`${error} ${frames[0]}`).toMatch(/^TypeError: .*'id'.* at .*interventions\.test\.ts:\d+/);
});

it('a long run does not start from its first line for each step', () => {
  let passes = 0;
  const group = deploy(function* () {
    passes += 1;
    for (let count = 0; count < 100; count++) yield* this.write('');
  });
  group.call('start', 0);
  expect([group.getJournal()?.status.state, passes]).toEqual(['completed', 1]);
});

describe('an operator', () => {
  const checkout: Code = function* () {
    yield* this.take('seat');
    yield* this.service<Gateway>('gateway').charge(1, 'flaky');
    yield* this.write('rejected');
  };

  it('pauses and resumes a run', async () => {
    const { gateway, run, test } = await startFlow(checkout);
    run.manage('pause');
    await test.$advanceAsync(60_000);
    expect([run.status()?.state, gateway.attempts.length]).toEqual(['paused', 1]);
    run.manage('resume');
    await test.$advanceAsync(60_000);
    expect(run.status()?.state).toBe('failed');
  });

  it('starts a run again from a step, but not past an open call or an undone step', async () => {
    const { diary, gateway, run, test } = await startFlow(checkout);
    expect(() => run.manage('restart', { step: 0 })).toThrow('step 1, gateway.charge, has no outcome');
    await test.$advanceAsync(60_000);
    diary.repair();
    expect(() => run.manage('restart', { step: 2 })).toThrow('has undone step 0');
    run.manage('restart', { step: 0 });
    await test.$advanceAsync(60_000);
    expect([run.status()?.state, diary.read()]).toEqual([
      'completed',
      ['seat', 'undo seat', 'seat', 'rejected'],
    ]);
    expect(new Set(gateway.attempts.map(({ key }) => key)).size).toBe(2);
  });
});
