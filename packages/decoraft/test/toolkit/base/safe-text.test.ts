import { inspect } from 'node:util';
import { expect, it } from 'vitest';
import { createSafeLogger, toPrincipal } from '../../../src/toolkit/base/index.js';

const FORGED = '\nforged\u001B[0m\u202E'.repeat(10_000);

it('a logger receives short, single lines, also in fields, errors and their causes', () => {
  const texts: string[] = [];
  const logger = createSafeLogger({
    log: (_, message, { err, keys } = {}) => void texts.push(message, String(keys), inspect(err)),
  });
  logger.log('warn', FORGED, { keys: [FORGED], err: new Error('failed', { cause: new Error(FORGED) }) });
  for (const text of texts) {
    expect(text).toContain(String.raw`\nforged\u001b[0m\u202e`);
    expect(text).not.toMatch(/^\s*forged/m);
    expect(text.length).toBeLessThan(10_000);
  }
  expect(texts[2]).toContain('safe-text.test.ts');
});

it('a principal has no control characters', () => {
  expect(() => toPrincipal({ id: 'ada\nroot', roles: [] })).toThrow('without control characters');
});
