import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { ByteReader, MalformedBytes } from '../../../src/toolkit/base/index.js';
import { decodeMetadata, encodeMetadata } from '../../../src/toolkit/rpc/channel.js';
import { formatAddress, parseAddress } from '../../../src/toolkit/rpc/connection.js';
import {
  type Frame,
  readFrames,
  writeBare,
  writeCredit,
  writePayload,
  writeRequest,
} from '../../../src/toolkit/rpc/frames.js';
import { message } from './support/raw-client.js';

const id = fc.integer({ min: 0, max: 0xffff_ffff });
const payload = fc.uint8Array({ maxLength: 50 });
const maybe = <Value>(value: fc.Arbitrary<Value>) => fc.option(value, { nil: undefined });
const frame: fc.Arbitrary<Frame> = fc.oneof(
  fc.record({
    kind: fc.constantFrom('call', 'send', 'gather'),
    requestId: id,
    service: id,
    method: id,
    remainingMs: maybe(id),
    metadata: maybe(payload),
    creditBytes: fc.constant(0),
    payload,
  }),
  fc.record({
    kind: fc.constantFrom('open', 'converse'),
    requestId: id,
    service: id,
    method: id,
    remainingMs: maybe(id),
    metadata: maybe(payload),
    creditBytes: id,
    payload,
  }),
  fc.record({ kind: fc.constantFrom('reply', 'item', 'fail', 'refuse', 'silence'), requestId: id, payload }),
  fc.record({ kind: fc.constantFrom('end', 'cancel', 'ping', 'pong', 'goodbye', 'pulse'), requestId: id }),
  fc.record({ kind: fc.constant('credit'), requestId: id, bytes: id }),
);

function encode(frames: readonly Frame[]): Uint8Array {
  return message((sink) => {
    for (const each of frames) {
      switch (each.kind) {
        case 'call':
        case 'open':
        case 'send':
        case 'gather':
        case 'converse':
          writeRequest(sink, each);
          break;
        case 'credit':
          writeCredit(sink, each.requestId, each.bytes);
          break;
        case 'reply':
        case 'item':
        case 'fail':
        case 'refuse':
        case 'silence':
          writePayload(sink, each.kind, each.requestId, each.payload);
          break;
        case 'hello':
        case 'part':
          break;
        default:
          writeBare(sink, each.kind, each.requestId);
      }
    }
  });
}

function decode(bytes: Uint8Array): Frame[] {
  const frames: Frame[] = [];
  readFrames(bytes, (each) => {
    frames.push(each);
    return true;
  });
  return frames;
}

describe('frames', () => {
  test('are decoded as encoded, however many a message contains', async () => {
    await fc.assert(
      fc.property(fc.array(frame, { minLength: 1, maxLength: 10 }), (frames) => {
        expect(decode(encode(frames))).toEqual(frames);
      }),
      { numRuns: 1_000 },
    );
  });

  test('have numbers that wrap around, and reveal a lost frame', () => {
    const [sent, received] = [{ count: 65_534 }, { count: 65_534 }];
    const ping = () => message((sink) => writeBare({ ...sink, sent }, 'ping'));
    for (let round = 0; round < 3; round++) readFrames(ping(), () => true, received);
    ping();
    expect(() => readFrames(ping(), () => true, received)).toThrow('expected frame 2, got 3');
  });

  test('that are truncated or unknown are malformed', async () => {
    const attempt = (bytes: Uint8Array) => {
      try {
        return decode(bytes);
      } catch (error) {
        expect(error).toBeInstanceOf(MalformedBytes);
        return undefined;
      }
    };
    await fc.assert(
      fc.property(frame, fc.double({ min: 0, max: 0.999, noNaN: true }), (each, share) => {
        const whole = encode([each]);
        expect(attempt(whole.subarray(0, Math.floor(whole.length * share)))).toBeUndefined();
      }),
    );
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 100 }), (bytes) => void attempt(bytes)),
      { numRuns: 5_000 },
    );
  });

  test('have a header that declares their length, which is checked first', () => {
    const reader = new ByteReader(encode([{ kind: 'reply', requestId: 1, payload: new Uint8Array(10) }]));
    expect(reader.u32()).toBe(reader.remaining);
  });
});

describe('metadata', () => {
  test('is decoded with every key and without a prototype', async () => {
    const text = fc.string({ unit: 'grapheme', maxLength: 20 });
    const key = fc.oneof(text, fc.constantFrom('__proto__', 'constructor', 'toString'));
    await fc.assert(
      fc.property(fc.array(fc.tuple(key, text), { minLength: 1 }), (entries) => {
        const metadata = Object.fromEntries(entries);
        const decoded = decodeMetadata(encodeMetadata(metadata) ?? new Uint8Array());
        expect(Object.entries(decoded)).toEqual(Object.entries(metadata));
        expect(Object.getPrototypeOf(decoded)).toBe(null);
      }),
    );
  });

  test('takes no bytes if empty', () => {
    expect(encodeMetadata({})).toBeUndefined();
    expect(encodeMetadata(undefined)).toBeUndefined();
  });
});

describe('addresses', () => {
  test.each([
    ['127.0.0.1:2100', { host: '127.0.0.1', port: 2100 }],
    ['[::1]:2100', { host: '::1', port: 2100 }],
    ['[fe80::1%eth0]:1', { host: 'fe80::1%eth0', port: 1 }],
    ['db-1.example.org:0', { host: 'db-1.example.org', port: 0 }],
  ])('%s can be parsed and formatted', (address, parts) => {
    expect(parseAddress(address)).toEqual(parts);
    expect(formatAddress(parts)).toBe(address);
  });
});
