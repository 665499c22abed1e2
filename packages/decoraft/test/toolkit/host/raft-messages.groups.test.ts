import { describe, expect, it } from 'vitest';
import { DecoraftError, seededRandom } from '../../../src/toolkit/base/index.js';
import { decodeGroupMessages, encodeGroupMessages } from '../../../src/toolkit/host/peers/raft-messages.js';

const messages = [
  { service: 1, payload: new Uint8Array([1, 2, 3]) },
  { service: 0xffff_ffff, payload: new Uint8Array(0) },
];

describe('messages for several groups', () => {
  it('are decoded as they were encoded', () => {
    expect(decodeGroupMessages(encodeGroupMessages(messages))).toEqual(messages);
  });

  it('are rejected if they are truncated, too long, malformed or of another version', () => {
    const bytes = encodeGroupMessages(messages);
    for (let length = 0; length < bytes.length; length++) {
      expect(() => decodeGroupMessages(bytes.slice(0, length))).toThrow(DecoraftError);
    }
    expect(() => decodeGroupMessages(new Uint8Array([...bytes, 0]))).toThrow(DecoraftError);
    expect(() => decodeGroupMessages(new Uint8Array([9, ...bytes.slice(1)]))).toThrow(/version 9/);
    const random = seededRandom(7);
    for (let round = 0; round < 2_000; round++) {
      const damaged = bytes.slice();
      for (let count = 0; count < 3; count++) {
        damaged[Math.floor(random() * damaged.length)] = Math.floor(random() * 256);
      }
      try {
        decodeGroupMessages(damaged);
      } catch (thrown) {
        expect(thrown).toBeInstanceOf(DecoraftError);
      }
    }
  });
});
