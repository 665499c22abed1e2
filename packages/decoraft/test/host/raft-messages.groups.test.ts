import { describe, expect, it } from 'vitest';
import { DecoraftError, seededRandom } from '../../src/base/index.js';
import {
  decodeGroupMessages,
  decodeQuiescenceResponse,
  decodeQuiescenceHeartbeat,
  encodeGroupMessages,
  encodeQuiescenceResponse,
  encodeQuiescenceHeartbeat,
} from '../../src/host/peers/raft-messages.js';
import type { Index, NodeId, Term } from '../../src/raft/index.js';

const at = { leader: 'a' as NodeId, term: 7 as Term, lastIndex: (2 ** 40) as Index };
const entry = { service: 1, cluster: 2, disk: 0xffff_ffff, to: 'b' as NodeId, at };
const beat = { incarnation: 2 ** 52, senderAddress: 'host-a:1', to: 'host-b:1', version: 3 };
const answer = { incarnation: 5, to: 'host-b:1', version: 3, refused: [1, 0xffff_ffff] };
const messages = [
  { service: 1, payload: new Uint8Array([1, 2, 3]) },
  { service: 0xffff_ffff, payload: new Uint8Array(0) },
];

describe('messages for several groups', () => {
  it('are decoded as they were encoded', () => {
    expect(decodeQuiescenceHeartbeat(encodeQuiescenceHeartbeat(beat))).toEqual(beat);
    expect(decodeQuiescenceHeartbeat(encodeQuiescenceHeartbeat({ ...beat, entries: [] }))).toEqual({
      ...beat,
      entries: [],
    });
    const withEntries = { ...beat, entries: [entry, { ...entry, service: 9 }] };
    expect(decodeQuiescenceHeartbeat(encodeQuiescenceHeartbeat(withEntries))).toEqual(withEntries);
    expect(decodeQuiescenceResponse(encodeQuiescenceResponse(answer))).toEqual(answer);
    expect(decodeGroupMessages(encodeGroupMessages(messages))).toEqual(messages);
  });

  it.each([
    ['beat', encodeQuiescenceHeartbeat({ ...beat, entries: [entry, entry] }), decodeQuiescenceHeartbeat],
    ['answer', encodeQuiescenceResponse(answer), decodeQuiescenceResponse],
    ['messages', encodeGroupMessages(messages), decodeGroupMessages],
  ])('are rejected if a %s is truncated, too long, malformed or of another version', (_, bytes, decode) => {
    for (let length = 0; length < bytes.length; length++) {
      expect(() => decode(bytes.slice(0, length))).toThrow(DecoraftError);
    }
    expect(() => decode(new Uint8Array([...bytes, 0]))).toThrow(DecoraftError);
    expect(() => decode(new Uint8Array([9, ...bytes.slice(1)]))).toThrow(/version 9/);
    const random = seededRandom(7);
    for (let round = 0; round < 2_000; round++) {
      const damaged = bytes.slice();
      for (let count = 0; count < 3; count++) {
        damaged[Math.floor(random() * damaged.length)] = Math.floor(random() * 256);
      }
      try {
        decode(damaged);
      } catch (thrown) {
        expect(thrown).toBeInstanceOf(DecoraftError);
      }
    }
  });
});
