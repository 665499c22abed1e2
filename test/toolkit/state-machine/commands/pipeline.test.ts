import { entities } from 'decoraft/server';
import { expect, it, onTestFinished } from 'vitest';
import { TableLog, Words } from '../tables/table-log.js';

it.each([
  ['a single machine', () => new Words()],
  ['an entity', () => entities(Words)],
])('a command of %s runs at most 15 frames below Replica.apply', (_, create) => {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 100;
  onTestFinished(() => void (Error.stackTraceLimit = stackTraceLimit));
  const frames = String(new TableLog(create).run(() => new Error('here').stack)).split('\n');
  const method = frames.findIndex((frame) => frame.includes('Words.run'));
  const apply = frames.findIndex((frame) => frame.includes('Replica.apply'));
  expect([method > 0, apply > method]).toEqual([true, true]);
  expect(frames.slice(method + 1, apply).length, frames.join('\n')).toBeLessThanOrEqual(15);
});
