import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { afterEventLoopTurn, scheduleWrite } from '../../../src/toolkit/base/index.js';

/** Returns the steps that `start` causes in each of the next two turns of the event loop. */
async function recordTurns(start: (steps: string[]) => void): Promise<string[][]> {
  const steps: string[] = [];
  start(steps);
  await nextTurn();
  const first = steps.splice(0);
  await nextTurn();
  return [first, steps];
}

test('a write of the last callback leaves in the same turn, after all promises of the callback', async () => {
  const turns = await recordTurns((steps) => {
    const reply = async (): Promise<void> => {
      await Promise.resolve();
      scheduleWrite(() => steps.push('write'));
      for (let depth = 0; depth < 10; depth++) await Promise.resolve();
      steps.push('second reply');
    };
    afterEventLoopTurn(() => void reply());
  });
  expect(turns).toEqual([['second reply', 'write'], []]);
});

test('a write waits for the other callbacks of the turn, so that groups share it', async () => {
  const turns = await recordTurns((steps) => {
    afterEventLoopTurn(() => scheduleWrite(() => steps.push('write')));
    afterEventLoopTurn(() => steps.push('second group'));
  });
  expect(turns.flat()).toEqual(['second group', 'write']);
});

test('a callback that schedules another one yields to the event loop, and both share a write', async () => {
  const turns = await recordTurns((steps) =>
    afterEventLoopTurn(() => {
      afterEventLoopTurn(() => steps.push('events'));
      scheduleWrite(() => steps.push('write'));
    }),
  );
  expect(turns).toEqual([[], ['events', 'write']]);
});
