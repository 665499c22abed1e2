import {
  createECDH,
  createHash,
  createPublicKey,
  hkdfSync,
  type KeyObject,
  randomBytes,
  type webcrypto,
} from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { DecoraftError, getErrorMessage } from '../../base/index.js';
import type { ClusterSecret, TlsFiles } from '../credentials.js';

/** The public key of the authority allows offline guesses, so the secret must be as strong as a key. */
const SECRET_BYTES = 32;

/** Clients request a certificate of the cluster by a server name in this domain. It is never resolved. */
export const INTERNAL_DOMAIN = '.decoraft.internal';
/** The server name by which a client announces a certificate from its own files. */
export const MUTUAL_SERVER_NAME = `mutual${INTERNAL_DOMAIN}`;

export const PIN_PATTERN = /^[0-9a-f]{32}$/;

/** The keys derived from one secret. */
export interface ClusterKeys {
  /** The private P-256 key of the certificate authority. */
  readonly authorityKey: webcrypto.JsonWebKey;
  readonly tokenKey: Uint8Array;
  readonly pseudonymKey: Uint8Array;
  /** Identifies the secret in public: see {@link toPin}. */
  readonly pin: string;
}

/** Returns a new secret for a cluster: 32 random bytes in hexadecimal digits. */
export function createSecret(): string {
  return randomBytes(SECRET_BYTES).toString('hex');
}

/**
 * Returns the public hash by which a client recognises the cluster: `host:port#<pin>`.
 *
 * @throws DecoraftError `InvalidArgument` for a secret shorter than 32 bytes.
 */
export function getPin(secret: ClusterSecret): string {
  return deriveKeys(parseSecrets(secret)[0]).pin;
}

/**
 * @throws DecoraftError `InvalidArgument` unless there is at least one secret, and each has at least 32
 *   bytes.
 */
export function parseSecrets(secret: ClusterSecret): readonly [string, ...string[]] {
  const [first = '', ...others] = [secret]
    .flat()
    .flatMap((each) => (typeof each === 'string' ? each.split(',') : ''))
    .map((each) => each.trim());
  const bytes = Math.min(...[first, ...others].map((each) => Buffer.byteLength(each)));
  if (bytes >= SECRET_BYTES) return [first, ...others];
  throw new DecoraftError(
    'InvalidArgument',
    `a secret (DECORAFT_SECRET) must be text of at least ${SECRET_BYTES} bytes, got ${bytes}; create one with \`npx decoraft secret\``,
  );
}

/** Never change the labels: all releases must derive the same keys. */
export function deriveKeys(secret: string): ClusterKeys {
  const derive = (label: string): Buffer => Buffer.from(hkdfSync('sha256', secret, 'decoraft', label, 32));
  const scalar = derive('certificate authority 1');
  // Keeps the scalar below the order of the curve.
  scalar.writeUInt8(scalar.readUInt8() & 0x7f);
  const curve = createECDH('prime256v1');
  curve.setPrivateKey(scalar);
  const point = curve.getPublicKey();
  const key = {
    kty: 'EC',
    crv: 'P-256',
    x: point.toString('base64url', 1, 33),
    y: point.toString('base64url', 33),
  };
  return {
    authorityKey: { ...key, d: scalar.toString('base64url') },
    tokenKey: derive('tokens 1'),
    pseudonymKey: derive('pseudonyms 1'),
    pin: toPin(createPublicKey({ key, format: 'jwk' })),
  };
}

/** Returns 128 bits of the SHA-256 of a public key: short enough for a label of a server name. */
export function toPin(key: KeyObject): string {
  return createHash('sha256')
    .update(key.export({ type: 'spki', format: 'der' }))
    .digest('hex')
    .slice(0, 32);
}

/** The contents of {@link TlsFiles}. */
export type Pems = { -readonly [Name in keyof TlsFiles]?: string };

/** @throws DecoraftError `InvalidArgument` if a file is unreadable or empty. */
export async function readTlsFiles(files: TlsFiles): Promise<Pems> {
  const pems: Pems = {};
  for (const name of ['cert', 'key', 'ca'] as const) {
    const path = files[name];
    if (path === undefined) continue;
    // The error of the file system would quote the key.
    if (typeof path !== 'string' || path.includes('-----')) {
      throw new DecoraftError('InvalidArgument', `tls.${name} must be the path of a file, not its content`);
    }
    pems[name] = await readFile(path, 'utf8').catch((cause: unknown) => {
      throw new DecoraftError('InvalidArgument', `cannot read tls.${name}: ${getErrorMessage(cause)}`, {
        cause,
      });
    });
    // With an empty `ca`, Node would trust all public authorities.
    if (!pems[name].includes('-----END'))
      throw new DecoraftError('InvalidArgument', `tls.${name}: ${path} is not a PEM file`);
  }
  return pems;
}

/** Explains why OpenSSL rejected a certificate; `undefined` if the code has another meaning. */
export function explainCertificateError(code: string): string | undefined {
  const now = new Date().toISOString();
  if (code === 'CERT_HAS_EXPIRED') return `has expired at ${now}; renew it, or correct the clock that is off`;
  if (code === 'CERT_NOT_YET_VALID')
    return `is not valid yet at ${now}: a clock is off; synchronise the clocks of both machines`;
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') return 'is for another host; use an address that it names';
  if (!/CERT|UNABLE_TO|INVALID_(?:CA|PURPOSE)/.test(code)) return undefined;
  return `is not trusted (${code}); use the same secret or tls.ca on both sides, or a pin from \`npx decoraft secret --pin\``;
}
