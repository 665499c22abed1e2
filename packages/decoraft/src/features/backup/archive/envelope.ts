import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from 'node:crypto';
import { crc32 } from 'node:zlib';
import {
  areEqualBytes,
  ByteReader,
  ByteWriter,
  concatBytes,
  DecoraftError,
  NO_BYTES,
  unknownFormat,
} from '../../../toolkit/base/index.js';

const MAGIC = new TextEncoder().encode('DECOARCH');
const FORMAT_VERSION = 3;
const KEY_ID_BYTES = 8;
const SALT_BYTES = 32;
const HEADER_BYTES = MAGIC.length + 4 + KEY_ID_BYTES + SALT_BYTES + 4;
/** The key ID of an object that is not encrypted. */
const NO_KEY_ID = new Uint8Array(KEY_ID_BYTES);
const MAX_FRAME_BYTES = 1 << 18;
const MIN_KEY_LENGTH = 32;

/** Protects the frames of one object. */
interface Seal {
  readonly tagBytes: number;
  /** Returns the stored form of a frame, followed by its tag. */
  close(data: Uint8Array, number: number): readonly Uint8Array[];
  /** Returns `undefined` if the tag does not match. */
  open(stored: Uint8Array, tag: Uint8Array, number: number): Uint8Array | undefined;
}

/**
 * The outer format of all objects: frames with a checksum each, or encrypted with AES-256-GCM. A frame is
 * valid only at its position in the object with its name, and an empty frame marks the end. So a reader can
 * use each frame at once, and detects objects that were cut, reordered or renamed. See FORMAT.md.
 */
export class Envelope {
  readonly #keys: readonly { readonly id: Uint8Array; readonly secret: string }[];
  readonly #acceptsPlain: boolean;

  /**
   * @param keys The first encrypts; all decrypt. Without keys, nothing is encrypted.
   * @throws DecoraftError `InvalidArgument` for a short key.
   */
  constructor(keys: readonly string[], { acceptsPlain = keys.length === 0 } = {}) {
    this.#acceptsPlain = acceptsPlain;
    this.#keys = keys.map((secret) => {
      if (secret.length >= MIN_KEY_LENGTH)
        return { id: derive(secret, NO_BYTES, 'id', KEY_ID_BYTES), secret };
      const message = `a backup key needs at least ${MIN_KEY_LENGTH} characters, got ${secret.length} (commas separate keys)`;
      throw new DecoraftError('InvalidArgument', `${message}; create one with \`openssl rand -hex 32\``);
    });
  }

  /** The ID of the key that encrypts, in hexadecimal digits. */
  get keyId(): string {
    return Buffer.from(this.#keys[0]?.id ?? NO_KEY_ID).toString('hex');
  }

  get hasKey(): boolean {
    return this.#keys.length > 0;
  }

  /** Returns an envelope that writes like this one, and also opens objects that are not encrypted. */
  acceptingPlain(): Envelope {
    const secrets = this.#keys.map(({ secret }) => secret);
    return new Envelope(secrets, { acceptsPlain: true });
  }

  /** Returns an envelope that opens only what this one writes. */
  withFirstKeyOnly(): Envelope {
    return new Envelope(this.#keys.slice(0, 1).map(({ secret }) => secret));
  }

  /** Encodes an object. A chunk of up to 256 KiB becomes one frame. */
  async *wrap(name: string, chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    const [key] = this.#keys;
    const salt = key ? randomBytes(SALT_BYTES) : new Uint8Array(SALT_BYTES);
    const header = new ByteWriter(HEADER_BYTES).raw(MAGIC).u32(FORMAT_VERSION);
    header.raw(key?.id ?? NO_KEY_ID).raw(salt);
    yield header.u32(crc32(header.finish())).finish();
    const seal = key ? createCipherSeal(key.secret, salt, name) : createChecksumSeal(name);
    let number = 0;
    const toFrame = (data: Uint8Array): Uint8Array =>
      concatBytes([encodeU32(data.length), ...seal.close(data, number++)]);
    for await (const chunk of chunks) {
      for (let at = 0; at < chunk.length; at += MAX_FRAME_BYTES)
        yield toFrame(chunk.subarray(at, at + MAX_FRAME_BYTES));
    }
    yield toFrame(NO_BYTES);
  }

  /**
   * Yields the verified frames of an object.
   *
   * @param url Names the object in errors.
   * @throws DecoraftError `Corrupted`; `Unauthenticated` without the right key; `Unimplemented` for the
   *   format of another release.
   */
  async *unwrap(name: string, url: string, chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    const source = chunks[Symbol.asyncIterator]();
    let rest: Uint8Array = NO_BYTES;
    const read = async (count: number): Promise<Uint8Array> => {
      while (rest.length < count) {
        const next = await source.next();
        if (next.done) throw createDamageError(url, 'it ends too early');
        rest = rest.length === 0 ? next.value : concatBytes([rest, next.value]);
      }
      const bytes = rest.subarray(0, count);
      rest = rest.subarray(count);
      return bytes;
    };
    try {
      const seal = this.#readHeader(await read(HEADER_BYTES), name, url);
      for (let number = 0; ; number++) {
        const length = new ByteReader(await read(4)).u32();
        const data =
          length <= MAX_FRAME_BYTES && seal.open(await read(length), await read(seal.tagBytes), number);
        if (!data) throw createDamageError(url, `the checksum of frame ${number} does not match`);
        if (length === 0) break;
        yield data;
      }
      while (rest.length === 0) {
        const next = await source.next();
        if (next.done) return;
        rest = next.value;
      }
      throw createDamageError(url, 'it has data after its last frame');
    } finally {
      await source.return?.();
    }
  }

  #readHeader(header: Uint8Array, name: string, url: string): Seal {
    const reader = new ByteReader(header);
    const magic = reader.raw(MAGIC.length);
    const version = reader.u32();
    const keyId = reader.raw(KEY_ID_BYTES);
    const salt = reader.raw(SALT_BYTES);
    if (!areEqualBytes(magic, MAGIC) || reader.u32() !== crc32(header.subarray(0, -4)))
      throw createDamageError(url, 'the checksum of its header does not match');
    if (version !== FORMAT_VERSION) throw unknownFormat(url, 'backup', version);
    const key = this.#keys.find(({ id }) => areEqualBytes(id, keyId));
    if (key) return createCipherSeal(key.secret, salt, name);
    const isPlain = areEqualBytes(keyId, NO_KEY_ID);
    if (isPlain && this.#acceptsPlain) return createChecksumSeal(name);
    // Write access to the bucket suffices to forge an object that is not encrypted.
    const problem = isPlain
      ? 'is not encrypted, but a key was given; if you trust the object, unset DECORAFT_BACKUP_KEY'
      : `is encrypted${this.#keys.length > 0 ? ' with another key' : ''}; set DECORAFT_BACKUP_KEY to its key`;
    throw new DecoraftError('Unauthenticated', `${url} ${problem}`);
  }
}

export function createDamageError(url: string, problem: string): DecoraftError {
  const message = `${url} is damaged: ${problem}; use another backup, or a moment that does not need this object`;
  return new DecoraftError('Corrupted', message, { data: { file: url, problem } });
}

const encodeU32 = (value: number): Uint8Array => new ByteWriter(4).u32(value).finish();
const getNonce = (number: number): Uint8Array => new ByteWriter(12).u53(number).u32(0).finish();

function derive(secret: string, salt: Uint8Array, purpose: string, bytes: number): Uint8Array {
  return new Uint8Array(hkdfSync('sha256', secret, salt, `decoraft archive ${purpose}`, bytes));
}

function createChecksumSeal(name: string): Seal {
  const getTag = (data: Uint8Array, number: number): Uint8Array =>
    encodeU32(crc32(data, crc32(`${name} ${number}`)));
  return {
    tagBytes: 4,
    close: (data, number) => [data, getTag(data, number)],
    open: (stored, tag, number) => (areEqualBytes(tag, getTag(stored, number)) ? stored : undefined),
  };
}

/** Each object has a key of its own, so the number of a frame is a unique nonce. */
function createCipherSeal(secret: string, salt: Uint8Array, name: string): Seal {
  const key = derive(secret, salt, 'object', 32);
  return {
    tagBytes: 16,
    close(data, number) {
      const cipher = createCipheriv('aes-256-gcm', key, getNonce(number)).setAAD(Buffer.from(name));
      return [cipher.update(data), cipher.final(), cipher.getAuthTag()];
    },
    open(stored, tag, number) {
      const decipher = createDecipheriv('aes-256-gcm', key, getNonce(number));
      const data = decipher.setAAD(Buffer.from(name)).setAuthTag(tag).update(stored);
      try {
        decipher.final();
        // The `slice` of a Buffer would not copy.
        return new Uint8Array(data.buffer, data.byteOffset, data.length);
      } catch {
        return undefined;
      }
    },
  };
}
