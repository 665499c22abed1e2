import { ByteReader, ByteWriter, DecoraftError, hash32, MalformedBytes } from '../base/index.js';

const TOKEN_FORMAT = 1;

/** The state that a client has seen. Another client that uses the token sees at least the same. */
export interface ReadToken {
  /** As in `BatchResponse.cluster`; 0 if the client has seen nothing. */
  readonly cluster: number;
  /** ID of the group's RPC service. */
  readonly service: number;
  /** The highest log index that the client has seen. */
  readonly index: number;
}

/** Returns lower-case hexadecimal text, safe in URLs, headers and cookies. Neither secret nor signed. */
export function encodeToken({ cluster, index, service }: ReadToken): string {
  const body = new ByteWriter(24).u8(TOKEN_FORMAT).u32(cluster).u32(service).u53(index).finish();
  return new ByteWriter(24).raw(body).u32(hash32(body)).finish().toHex();
}

/** @throws DecoraftError `InvalidArgument` for malformed text, and for tokens of a later format. */
export function decodeToken(text: string): ReadToken {
  const bytes = parseBytes(text);
  try {
    const reader = new ByteReader(bytes);
    const format = reader.u8();
    if (format !== TOKEN_FORMAT)
      throw createTokenError(`has format ${format}, but this version supports ${TOKEN_FORMAT}`);
    const token = { cluster: reader.u32(), service: reader.u32(), index: reader.u53() };
    const sum = hash32(bytes.subarray(0, reader.offset));
    if (reader.u32() !== sum) throw createTokenError('has a wrong checksum');
    reader.end();
    return token;
  } catch (cause) {
    if (cause instanceof MalformedBytes) throw createTokenError('has the wrong length', cause);
    throw cause;
  }
}

function parseBytes(text: unknown): Uint8Array {
  if (typeof text !== 'string' || !/^(?:[0-9a-f]{2}){1,64}$/.test(text)) {
    throw createTokenError('must be hexadecimal text');
  }
  return Uint8Array.fromHex(text);
}

function createTokenError(what: string, cause?: unknown): DecoraftError {
  return new DecoraftError('InvalidArgument', `the read token ${what}`, { cause });
}
