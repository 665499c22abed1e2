/** Random workflows meet random replies and interventions. `PlotGroup` compares a kept replay with a new one. */
import type { Random } from 'decoraft/internal/base';
import { findReadyCall } from 'decoraft/internal/features/workflows';
import { hasEnded } from 'decoraft/internal/protocol';
import { choose, integerBetween, Randomness } from 'decoraft/internal/testing';
import { expect, it } from 'vitest';
import { seeds } from '../../support/seeds.js';
import type { Move } from './hostile.machine.js';
import { PlotGroup } from './plot-group.js';

const FORKS = [
  'all',
  'all',
  'race',
  'race',
  'race',
  'sequence',
  'sequence',
  'catchFailure',
  'catchAll',
  'child',
] as const;
const REPLIES = [
  'value',
  'value',
  'value',
  'value',
  'value',
  'error',
  'failure',
  'refused',
  'unusable',
] as const;
const CALLS = [
  ['nudge'],
  ['nudge'],
  ['cancel'],
  ['manage', 'pause'],
  ['manage', 'resume'],
  ['manage', 'upgrade'],
  ['manage', 'abort'],
  ['manage', 'restart', { step: 9, isDryRun: true }],
] as const;
/** A replica only keeps the replay of a run that has this many steps. The first wait ends the command `start`. */
const WARM_UP = Array.from({ length: 8 }, (_, at): Move => ['sleep', at === 0 ? 1 : 0]);
const MAX_ROUNDS = 300;

/** @param prefix Makes the names of all writes and charges unique. */
function drawMoves(random: Random, depth: number, prefix: string): Move[] {
  return Array.from({ length: integerBetween(random, 2, 3) }, (_, at): Move => {
    const name = `${prefix}${at}`;
    if (random() < depth / 4) return [choose(random, FORKS), drawMoves(random, depth - 1, name)];
    if (random() < 0.03) return choose<Move>(random, [['throw'], ['bug'], ['misaddress', 'nowhere']]);
    return choose<Move>(random, [
      ['write', name],
      ['charge', name],
      ['sleep', choose(random, [0, 5, 30])],
      ['receive'],
    ]);
  });
}

/** Answers some calls of a run, and lets a paused run continue. */
function serve(group: PlotGroup, id: string, random: Random): void {
  const { pause, steps } = group.getJournal(id);
  const ready = steps.flatMap((step, number) => (findReadyCall(step) ? [number] : []));
  for (const number of ready) if (random() < 0.5) group.reply(id, number, choose(random, REPLIES));
  const isUndoing = steps.some(({ outcome, undoes }) => undoes !== undefined && !outcome);
  if (isUndoing && random() < 0.3) disturb(group, id, random);
  if (!pause || random() < 0.5) return;
  group.call(id, 'manage', 'resume');
  if (group.getJournal(id).pause) group.call(id, 'manage', 'abort');
}

function disturb(group: PlotGroup, id: string, random: Random): void {
  const [method, ...args] = choose(random, CALLS);
  const outcome = group.call(id, method, ...args);
  // Unchanged code must replay its own journal.
  expect(outcome.kind === 'error' ? outcome.message : '').not.toContain('does not replay');
}

/** Expects that no step is pending, and that a failed run has undone each successful step once, after that step. */
function expectSettled(group: PlotGroup, id: string): void {
  const { status, steps } = group.getJournal(id);
  expect(status).toHaveProperty('endedMs');
  for (const [number, step] of steps.entries()) {
    if (step.isDiscarded) continue;
    expect(step.outcome).toBeDefined();
    const undo = steps.filter(({ undoes }) => undoes === number).map(({ outcome }) => outcome?.kind);
    const isDue =
      step.hasUndo && step.outcome?.kind === 'value' && (status.state !== 'completed' || undo.length > 0);
    expect(undo, `the undo of step ${number} of ${id}`).toEqual(isDue ? ['value', 'value'] : []);
  }
}

it.each(seeds(25))('replicas agree, each run ends, and no undo is lost: seed %i', (seed) => {
  const random = new Randomness(seed).fork('plot');
  const group = new PlotGroup();
  group.call(
    'root',
    'start',
    ...WARM_UP,
    ...drawMoves(random, 3, 'n'),
    choose<Move>(random, [['throw'], ['receive']]),
  );
  for (let round = 0; round < MAX_ROUNDS && !hasEnded(group.getJournal().status); round++) {
    for (const id of group.ids) serve(group, id, random);
    if (random() < 0.25) disturb(group, choose(random, group.ids), random);
    group.pass(choose(random, [0, 3, 10, 10 * round]));
  }
  for (const id of group.ids) expectSettled(group, id);
  expect(group.lines).toEqual([...new Set(group.lines)]);
});
