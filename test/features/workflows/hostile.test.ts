import type { StoredQuotas } from 'decoraft/internal/base';
import { DEFAULT_QUOTAS } from 'decoraft/internal/rpc/server';
import { expect, it } from 'vitest';
import type { Move } from './hostile.machine.js';
import { PlotGroup } from './plot-group.js';

const FOREVER: Move = ['sleep', Infinity];

const nest = (kind: Extract<Move, readonly [string, object]>[0], ...moves: readonly Move[]): Move => [
  kind,
  moves,
];

function start(...moves: readonly Move[]): PlotGroup {
  const group = new PlotGroup();
  group.call('root', 'start', ...moves);
  group.pass(0);
  return group;
}

function startAsUser(quotas: Partial<StoredQuotas>, ...moves: readonly Move[]): PlotGroup {
  const group = new PlotGroup({ id: 'eve', roles: [], quotas: { ...DEFAULT_QUOTAS, ...quotas } });
  group.call('root', 'start', ...moves);
  return group;
}

it.each<[string, Move]>([
  ['a failed run', nest('sequence', ['write', 'a'], ['throw'])],
  ['a race', nest('race', ['write', 'a'], ['sleep', 0])],
  [
    'a race next to a bug',
    nest('all', nest('race', ['write', 'a'], ['sleep', 0]), nest('sequence', ['sleep', 5], ['bug'])),
  ],
])('an abort does not drop the running undo of %s', (_name, move) => {
  const group = start(move);
  group.pass(5);
  group.call('root', 'manage', 'abort');
  group.call('root', 'manage', 'abort');
  group.pass(100);
  expect([group.getJournal().status.state, group.lines]).toEqual(['failed', ['a', 'undo a']]);
});

it.each(['badUndo', 'buggyUndo'] as const)(
  'two aborts only skip the undo that has paused the run: %s',
  (kind) => {
    const group = start(['write', 'a'], [kind, 'b'], ['throw']);
    expect(group.getJournal().status.state).toBe('paused');
    group.call('root', 'manage', 'abort');
    group.call('root', 'manage', 'abort');
    group.pass(100);
    expect([group.getJournal().status.state, group.lines]).toEqual(['failed', ['a', 'b', 'undo a']]);
  },
);

it('a cancellation survives when all throws the error of another part', () => {
  const group = start(nest('catchFailure', nest('all', ['throw'], FOREVER)), FOREVER);
  group.call('root', 'cancel');
  expect(group.getJournal().status.state).toBe('cancelled');
});

it('a parent cancels a child that has caught the cancellation of another caller', () => {
  const group = start(nest('child', nest('catchAll', FOREVER), FOREVER));
  group.call(group.getJournal().steps[0]!.key!, 'cancel');
  group.call('root', 'cancel');
  group.pass(0);
  expect(group.getJournal().status.state).toBe('cancelled');
});

it('a restart keeps the cancellation of a paused run', () => {
  const group = start(FOREVER);
  group.call('root', 'manage', 'pause');
  group.call('root', 'cancel');
  group.call('root', 'manage', 'restart', { step: 0 });
  expect(group.getJournal().status.state).toBe('cancelled');
});

it("the undos of a parent wait for an operator if its child's charge has no outcome", () => {
  const group = start(['write', 'seat'], nest('child', ['chargeOnce', 'visa']));
  group.reply(group.getJournal().steps[1]!.key!, 0, 'failure');
  group.pass(100);
  expect([group.getJournal().status.state, group.lines]).toEqual(['paused', ['seat']]);
  group.call('root', 'resolveStep', 1, 'complete');
  expect(group.getJournal().status.state).toBe('completed');
});

it('a run cannot wait for itself', () => {
  expect(start(['becomeOwnChild']).getJournal().status).toMatchObject({
    error: { data: { code: 'run-exists' } },
  });
});

it.each(['entities', 'timers'])(
  'runs that hold all %s of their user say so, and can be cancelled',
  (quota) => {
    const group = startAsUser({ [quota]: 1 }, ['write', 'a'], nest('child', nest('child', FOREVER)));
    group.pass(10_000);
    const { pause, steps } = group.getJournal(group.getJournal().steps[1]!.key);
    expect(pause?.reason).toContain(`quota of 1 ${quota}`);
    expect(steps[0]?.failures).toBeLessThan(10);
    group.call('root', 'cancel');
    group.pass(61_000);
    expect([group.getJournal().status.state, group.lines]).toEqual(['cancelled', ['a', 'undo a']]);
  },
);

it('children that exceed a quota together all run once', () => {
  const children = ['a', 'b', 'c'].map((name) => nest('child', ['write', name], ['sleep', 500]));
  const group = startAsUser({ timers: 1 }, nest('all', ...children));
  group.pass(60_000);
  expect([group.getJournal().status.state, group.lines]).toEqual(['completed', ['a', 'b', 'c']]);
});
