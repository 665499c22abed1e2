import { DecoraftError, Secret } from 'decoraft';
import { bytesToKey, maskEncodedSecrets, RevealedSecrets, toLogValue } from 'decoraft/internal/base';
import { canonicalKey, fromJson, parseSchema, toJson } from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { inspect } from 'node:util';
import { describe, expect, it } from 'vitest';
import { decodeState } from '../../../../packages/decoraft/src/toolkit/state-machine/fields/decoder.js';
import { encodeState } from '../../../../packages/decoraft/src/toolkit/state-machine/fields/encoder.js';
import { weighState } from '../../../../packages/decoraft/src/toolkit/state-machine/fields/memory.js';
import { CardWallet } from './generated/operations.js';

const TEXT = '4242 "4242"';
const card = new Secret(TEXT);

describe('a secret', () => {
  it('prints as its mask', () => {
    expect([String(card), inspect(card), toLogValue(card), JSON.parse(toJson(card))]).toEqual(
      Array(4).fill('[secret]'),
    );
    expect(inspect(card, { customInspect: false, showHidden: true })).not.toContain('4242');
  });

  it('is not lost silently in a clone, and differs from other secrets', () => {
    expect(() => structuredClone({ card })).toThrow('could not be cloned');
    const others = [TEXT, `${TEXT}\0`, '', '4242 "4243"'].map((text) => new Secret(text));
    expect(others.map((other) => card.equals(other))).toEqual([true, false, false, false]);
    expect(new Set([card, TEXT, ...others].map(canonicalKey)).size).toBe(5);
  });

  it.each([0, 31, 32, 256, 65_536])('of %i characters is encoded, and masked in that form', (length) => {
    for (const text of ['', '\uD800', '\uFEFF'].map((start) => start + 'q'.repeat(length))) {
      const value = [new Secret(text), 'between', new Secret(text)];
      const bytes = encodeValue(value);
      for (const decoded of [decodeValue(bytes), decodeState(encodeState(value, 'test'))])
        expect((decoded as Secret[])[2]!.reveal()).toBe(text);
      expect(decodeValue(maskEncodedSecrets(bytes) as Uint8Array)).toEqual([
        '[secret]',
        'between',
        '[secret]',
      ]);
      for (let end = 0; end < 30; end++) expect(toJson(bytesToKey(bytes).slice(0, end))).not.toContain('q');
    }
  });

  it('must hold a string on the wire', () => {
    const bytes = encodeValue(new Secret('')).fill(7, -1);
    expect(() => decodeValue(bytes)).toThrow('must be a string');
  });

  it('counts with its text towards the size of the state', () => {
    expect(weighState([new Secret('q'.repeat(9_000))])).toBeGreaterThan(9_000);
  });

  it('is read from JSON wherever the type allows one, but never from its mask', () => {
    const schema = parseSchema('string | Secret');
    expect(fromJson(TEXT, schema, {})).toBeInstanceOf(Secret);
    expect(() => fromJson('[secret]', schema, {})).toThrow('only the mask');
    const options = parseSchema('{ card: string | Secret } | { iban: string }');
    expect(fromJson({ card: TEXT }, options, {})).toEqual({ card: expect.any(Secret) });
  });

  it('stays in the state after a command whose error has quoted it', () => {
    const wallet = testMachine(entities(CardWallet)).get('ada');
    wallet.save({ label: 'visa', number: card });
    expect(() => wallet.crash()).toThrow('Cannot convert [secret] to a BigInt');
    expect(wallet.read().number.reveal()).toBe(TEXT);
  });
});

describe('the masking of an error', () => {
  function mask(thrown: unknown, ...texts: string[]): unknown {
    const revealed = new RevealedSecrets();
    revealed.run(() => texts.map((text) => new Secret(text).reveal()));
    return revealed.maskError(thrown);
  }

  it('covers its causes, cycles and escaped texts, and leaves the original unchanged', () => {
    const cause = new Map<string, unknown>([[TEXT, String(new URLSearchParams({ card: TEXT }))]]);
    const error = new AggregateError([new DOMException(TEXT)], JSON.stringify({ card: TEXT }), { cause });
    cause.set('error', error);
    const masked = mask(error, TEXT);
    expect(masked).toBeInstanceOf(AggregateError);
    expect(inspect(masked, { depth: 9 })).not.toContain('4242');
    expect(error.message).toContain('4242');
  });

  it('does not let a chosen secret change a code', () => {
    const error = new DecoraftError('CommandRejected', 'declined', { data: { code: 'declined' } });
    expect(mask(error, 'declined', 'Rejected', 'secret')).toMatchObject({
      message: 'Command[secret]: [secret]',
      code: 'CommandRejected',
      data: { code: 'declined' },
    });
  });

  it('ignores the texts of other calls', () => {
    const error = new Error(TEXT);
    mask(error, TEXT);
    expect(mask(error, 'another')).toBe(error);
  });
});
