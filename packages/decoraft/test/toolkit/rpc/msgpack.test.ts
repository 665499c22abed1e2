import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { decodeValue, encodeValue } from '../../../src/toolkit/rpc/values.js';

const toHex = (value: unknown): string => Buffer.from(encodeValue(value)).toString('hex');

it.each([0, 1, 255, 256, 2_048, 2_049])(
  '%i bytes alone are encoded as msgpackr does in an array',
  (length) => {
    const bytes = Uint8Array.from({ length }, (_, at) => at);
    expect(`91${toHex(bytes)}`).toBe(toHex([bytes]));
  },
);

it('encoded bytes stay intact while more are encoded, and each refers to little memory', () => {
  const values = Array.from({ length: 200 }, (_, at) => new Uint8Array(at * 10).fill(at));
  const encoded = values.map((value) => encodeValue(value));
  expect(encoded.map(decodeValue)).toEqual(values);
  expect(Math.max(...encoded.map(({ buffer }) => buffer.byteLength))).toBe(8_192);
});

it('a leading byte order mark survives without the native addon, as in browsers', () => {
  const script = `
    import { deepStrictEqual } from 'node:assert';
    import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
    for (const bytes of [3, 31, 32, 65, 255, 256, 512, 65_535, 65_536, 131_072]) {
      const text = '\\uFEFF' + 'a'.repeat(bytes - 3);
      const value = [text, { [text]: '\\uFEFF' + text }, new Map([[text, 'b'.repeat(70)]]), 1];
      deepStrictEqual(decodeValue(encodeValue(value)), value);
    }`;
  for (const isDisabled of ['true', 'false']) {
    const env = { ...process.env, MSGPACKR_NATIVE_ACCELERATION_DISABLED: isDisabled };
    const { status, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', script], {
      env,
      cwd: import.meta.dirname,
    });
    expect({ status, stderr: String(stderr).slice(0, 500) }).toEqual({ status: 0, stderr: '' });
  }
});

it('the extension that protects such a mark is refused in a message', () => {
  expect(() => decodeValue(Uint8Array.of(0xc7, 2, 0x45, 0xbb, 0xbf))).toThrow('InvalidArgument');
});
