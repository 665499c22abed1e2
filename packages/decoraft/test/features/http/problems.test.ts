import { expect, it } from 'vitest';
import { formatProblem } from '../../../src/features/http/problems.js';
import { DecoraftError } from '../../../src/toolkit/base/index.js';

it('the data of an error keeps its numbers', () => {
  const error = new DecoraftError('CommandRejected', 'refused', { data: { data: [-0, Infinity] } });
  expect(JSON.parse(formatProblem(error)).data).toEqual({ data: [-0, Infinity] });
});
