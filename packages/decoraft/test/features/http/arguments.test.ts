import { expect, it } from 'vitest';
import { readQuery } from '../../../src/features/http/arguments.js';
import { parseSchema } from '../../../src/toolkit/protocol/index.js';

function read(type: string, text: string): unknown {
  const parameters = [{ name: 'value', schema: parseSchema(type), optional: false }];
  const operation = { id: 1, name: 'find', kind: 'qry', parameters, result: { kind: 'void' } } as const;
  return readQuery(`value=${text}`, operation, {})[0];
}

it.each<[string, string, unknown]>([
  ['Uint8Array | void', 'null', Uint8Array.of(0x9e, 0xe9, 0x65)],
  ["'null' | 'zero' | void", 'null', 'null'],
  ['`${string}@${string}`', '"a@b"', '"a@b"'],
  ['string | null', 'null', null],
  ['string', '100%+%C3%A4', '100% ä'],
  ['number', '-0', -0],
  ['number', 'inf', Infinity],
  ['number', '%2BInf', Infinity],
  ['number', '-Infinity', -Infinity],
])('a URL has a %s as %s', (type, text, value) => {
  expect(read(type, text)).toEqual(value);
});

it('a URL with bytes that are not UTF-8 is refused', () => {
  expect(() => read('string', 'K%E4se')).toThrow('"%E4" in the URL is not valid UTF-8; encode text as UTF-8');
});
