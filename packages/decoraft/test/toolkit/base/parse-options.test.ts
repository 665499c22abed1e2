import { expect, it } from 'vitest';
import { is, parseOptions } from '../../../src/toolkit/base/index.js';

interface Options {
  readonly name: string;
  readonly size?: number;
  readonly secret?: readonly string[];
  readonly inner?: { readonly mode?: 'a' | 'b' };
}

const OPTIONS = is.options<Options>(
  {
    name: is.text,
    size: is.withDefault(is.integer(1, 9), 3),
    secret: is.listOf(is.text, 'a list'),
    inner: is.options<Options['inner'] & object>({ mode: is.oneOf('a', 'b') }),
  },
  ['name'],
);

it('an omitted or undefined option has its default', () => {
  expect(parseOptions('f', OPTIONS, { name: 'x' })).toEqual({ name: 'x', size: 3 });
  expect(parseOptions('f', OPTIONS, { name: 'x', size: undefined })).toEqual({ name: 'x', size: 3 });
});

it('an item of a record is checked under any name', () => {
  expect(() => parseOptions('f', is.recordOf(is.text, 'texts'), { constructor: 5 })).toThrow(
    'f: constructor must be a non-empty string, got 5',
  );
});

it.each([
  [null, 'the options must be an object, got null'],
  [[], 'the options must be an object, got an array'],
  [{}, 'name must be a non-empty string, got undefined'],
  [{ name: undefined }, 'name must be a non-empty string, got undefined'],
  [{ name: 'x', size: '3' }, "size must be an integer from 1 to 9, got '3'"],
  [{ name: 'x', size: 1.5 }, 'size must be an integer from 1 to 9, got 1.5'],
  [{ name: 'x', size: NaN }, 'size must be an integer from 1 to 9, got NaN'],
  [{ name: 'x', size: 10 }, 'size must be an integer from 1 to 9, got 10'],
  [{ name: 'x', sise: 3 }, 'unknown option sise; use name, size, secret, inner'],
  [{ name: 'x', inner: { mode: 'c' } }, "inner.mode must be 'a' or 'b', got 'c'"],
  [{ name: 'x', inner: { mod: 'a' } }, 'unknown option inner.mod; use mode'],
  [{ name: 'x', secret: 'hunter2' }, 'secret must be a list, got a string'],
])('%j is refused: %s', (given, problem) => {
  expect(() => parseOptions('f', OPTIONS, given)).toThrow(
    expect.objectContaining({ code: 'InvalidArgument', message: `InvalidArgument: f: ${problem}` }),
  );
});
