/** The random functions of Web Crypto and of `node:crypto`, on the sources of the running call. */
import { bytesToHex } from '@noble/ciphers/utils.js';
import { getSources } from './context.js';
import { now } from './dates.js';

/** The limit of `randomInt` in Node.js. */
const INTEGER_BYTES = 6;
const INTEGER_COUNT = 2 ** (8 * INTEGER_BYTES);

/** These take their random numbers from OpenSSL, or finish after the call. */
const REFUSED = [
  ...'randomFill generateKey generateKeySync generateKeyPair generateKeyPairSync'.split(' '),
  ...'generatePrime generatePrimeSync publicEncrypt randomUUIDv7'.split(' '),
];

export const WEB_CRYPTO = { getRandomValues, randomUUID };

export const NODE_CRYPTO = {
  ...WEB_CRYPTO,
  ...Object.fromEntries(REFUSED.map((name) => [name, () => refuse(`crypto.${name}()`)])),
  randomBytes,
  pseudoRandomBytes: randomBytes,
  randomFillSync,
  randomInt,
};

/** Replace those of {@link NODE_CRYPTO} from version 3 of the rules on. */
export const LATER_CRYPTO = { randomUUIDv7, encapsulate: () => refuse('crypto.encapsulate()') };

/** The errors of this file are `TypeError`s, so that a node reports them as bugs, with their lines. */
function refuse(call: string): never {
  throw new TypeError(
    `${call} would differ between replicas; call it in a client or a service, and pass the result`,
  );
}

function fill<Bytes extends Uint8Array>(bytes: Bytes): Bytes {
  const sources = getSources();
  if (!sources.fillSecret)
    throw new TypeError(
      'crypto has no random values in a constructor, migration, index or access rule; create the value in a command',
    );
  sources.fillSecret(bytes);
  return bytes;
}

function getRandomValues<View extends ArrayBufferView>(view: View): View {
  if (!ArrayBuffer.isView(view))
    throw new TypeError(`getRandomValues takes a typed array, got ${typeof view}`);
  return randomFillSync(view);
}

function randomUUID(): string {
  return toUuid(fill(new Uint8Array(16)));
}

/** The first six bytes are the time of the call (RFC 9562, §5.7). */
function randomUUIDv7(): string {
  const bytes = fill(Buffer.alloc(16));
  bytes.writeUIntBE(now(), 0, 6);
  return toUuid(bytes, 7);
}

/** Sets the version and the variant in 16 bytes (RFC 9562, §4), and formats them. */
export function toUuid(bytes: Uint8Array, version = 4): string {
  bytes[6] = (bytes[6]! & 0x0f) | (version << 4);
  bytes[8] = (bytes[8]! & 0x3f) | 0x80;
  return bytesToHex(bytes).replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
}

function randomBytes(size: number, callback?: unknown): Uint8Array {
  if (callback !== undefined) refuse('crypto.randomBytes() with a callback');
  return fill(Buffer.alloc(size));
}

/** `offset` and `size` count the elements of a typed array. */
function randomFillSync<Target extends ArrayBuffer | ArrayBufferView>(
  target: Target,
  offset = 0,
  size?: number,
): Target {
  const view: ArrayBufferView = ArrayBuffer.isView(target) ? target : new DataView(target);
  const elementBytes = (view as Partial<Uint8Array>).BYTES_PER_ELEMENT ?? 1;
  const start = offset * elementBytes;
  const end = size === undefined ? view.byteLength : start + size * elementBytes;
  if (!(start >= 0 && start <= end && end <= view.byteLength))
    throw new RangeError(`randomFillSync: bytes ${start} to ${end} are outside of ${view.byteLength} bytes`);
  fill(new Uint8Array(view.buffer, view.byteOffset + start, end - start));
  return target;
}

function randomInt(...args: unknown[]): number {
  if (typeof args.at(-1) === 'function') refuse('crypto.randomInt() with a callback');
  const [min, max] = (args[1] === undefined ? [0, args[0]] : args) as [number, number];
  const range = max - min;
  if (!Number.isSafeInteger(min) || !Number.isSafeInteger(max) || range <= 0 || range >= INTEGER_COUNT)
    throw new RangeError(`randomInt needs integers with 0 < max - min < 2 ** 48, got ${min} and ${max}`);
  // Values above the last whole multiple of the range would favour small results.
  const limit = INTEGER_COUNT - (INTEGER_COUNT % range);
  for (;;) {
    const value = fill(new Uint8Array(INTEGER_BYTES)).reduce((sum, byte) => sum * 256 + byte, 0);
    if (value < limit) return min + (value % range);
  }
}
